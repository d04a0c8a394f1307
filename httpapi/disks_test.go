package httpapi

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func (g *fakeGateway) AddDisk(_ context.Context, node string, add *messages.AddDisk) (string, error) {
	return node + "." + add.DiskType, g.note("add disk")
}

// diskMaster has one worker, whose disk at /mnt/b was replaced. It rejects each order, and names its target.
type diskMaster struct{ Gateway }

func (diskMaster) Ask(_ context.Context, request messages.Headed) (messages.Answer, error) {
	if m, ok := request.(interface {
		GetNode() string
		GetDisk() string
	}); ok {
		target := strings.ReplaceAll("node="+m.GetNode()+" disk="+m.GetDisk(), storeID, "N")
		return nil, model.Errorf(model.CodeConflict, "order", "%s;", target)
	}
	return &messages.ListWorkersReply{Workers: []*messages.WorkerInfo{{Node: storeID, Disks: []*messages.DiskInfo{
		{Row: &messages.DiskRow{Id: storeID, Path: "/data"}},
		{Row: &messages.DiskRow{Id: storeID + ".0000000a", Path: "/mnt/a"}},
		{Row: &messages.DiskRow{Id: storeID + ".0000000b", Path: "/mnt/b", State: messages.DiskState_DISK_REPLACED}},
		{Row: &messages.DiskRow{Id: storeID + ".0000000c", Path: "/mnt/b"}},
	}}}}, nil
}

func TestDisks_AnOrderForADiskNeverActsOnAnotherDiskOrOnItsWorker(t *testing.T) {
	w := inMemory(t, Config{})
	w.gw.named = map[string]string{storeID: "store.example"}
	w.server.env.Gateway = diskMaster{w.gw}
	for _, c := range []struct{ method, path, want string }{
		{"POST", "/workers/store.example/drain", "node=N disk=;"},
		{"POST", "/workers/" + storeID + ".0000000a/drain", "node=N disk=N.0000000a;"},
		{"POST", "/workers/store.example:%2Fdata/drain", "node=N disk=N;"},
		{"DELETE", "/disks/" + storeID + "/drain", "node=N disk=N;"},
		{"DELETE", "/disks/store.example:%2Fmnt%2Fa%2F", "node=N disk=N.0000000a;"},
		{"DELETE", "/disks/store.example:%2Fmnt%2Fb", "2 disks of store.example were last seen at"},
		{"DELETE", "/disks/store.example:%2Fmnt%2Fz", "store.example has no disk at"},
	} {
		assert.Contains(t, string(w.do(c.method, clusterURL+c.path, nil).body), c.want, c.path)
	}
}

func TestDisks_AddingNeedsAWorkerAnAbsolutePathAndAKnownType(t *testing.T) {
	w := inMemory(t, Config{})
	add := func(worker, body string) reply {
		return w.do("POST", clusterURL+"/workers/"+worker+"/disks", strings.NewReader(body))
	}
	added := add("n-1", `{"path":"/a","disk_type":"hdd"}`)
	assert.JSONEq(t, `{"worker_id":"n-1","disk_id":"n-1.hdd"}`, string(added.body))
	wantError(t, add("n-9", `{"path":"/a"}`), 404, "not_found")
	wantError(t, add("n-1", `{"path":"a"}`), 400, "invalid_argument")
	wantError(t, add("n-1", `{"path":"/a","disk_type":"tape"}`), 400, "invalid_argument")
}
