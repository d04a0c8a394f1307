package httpapi

import (
	"archive/tar"
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/warning"
	"tiercel/httpapi/batch"
	"tiercel/messages"
)

// withoutMaster is a node that knows a catalog and no master.
func withoutMaster(t *testing.T) *world {
	w := inMemory(t, Config{})
	w.gw.notReady = "no master"
	w.gw.status = func() (*messages.ClusterStatusReply, error) {
		return &messages.ClusterStatusReply{
			Cluster: &messages.ClusterRow{ClusterId: "c-1", Generation: 2, Term: 7, Master: "n-1"}, State: "no_master",
			Unchecked:   true,
			WorkerNodes: []string{"n-1", "n-2"},
			Workers: []*messages.WorkerRow{
				{Address: "a:1"}, {Address: "a:2", State: messages.WorkerState_DEGRADED},
			},
			Volumes: []*messages.VolumeRow{
				{Id: 7, Tier: 1, Members: []*messages.VolumeMember{{Disk: "n-2", Verified: true}}},
			},
			VolumeTotals: &messages.VolumeTotals{ByWorker: []uint64{0, 1}},
			Warnings:     warning.ChangesRedone.Each("this node hears 1 of the 3 voters"),
			Jobs: []*messages.JobRow{
				{Id: 4, Kind: messages.JobKind_REPAIR, State: messages.JobState_RUNNING},
				{Id: 5, Kind: messages.JobKind_DRAIN, State: messages.JobState_DONE},
			},
		}, nil
	}
	return w
}

func TestWithoutMaster_WorkersAreShownAsThisNodeLastKnewThem(t *testing.T) {
	w := withoutMaster(t)
	r := w.do("GET", clusterURL+"/workers", nil)
	require.Equal(t, 200, r.status, "%s", r.body)
	assert.Equal(t, "unchecked", r.header.Get("X-Storage-Consistency"))
	body := string(r.body)
	assert.Contains(t, body, `"unchecked":true`)
	assert.Contains(t, body, `"worker_id":"n-2","address":"a:2","http_address":null,"state":"degraded"`)
	assert.Contains(t, body, `"role":"unknown","candidate_rank":null`)
	assert.Contains(t, body, `"last_heartbeat_at":null`)
	assert.Contains(t, body, `"lag_bytes":null,"lag_ms":null`)

	r = w.do("GET", clusterURL+"/workers/n-2", nil)
	require.Equal(t, 200, r.status, "%s", r.body)
	assert.Contains(t, string(r.body), `"volume_list":[{"volume_id":7,`)
	assert.Contains(t, string(r.body), `"unchecked":true`)
	doc, _ := readDocument(t)
	assertDescribed(t, doc, "Worker", r.body)
	unknown := wantError(t, w.do("GET", clusterURL+"/workers/n-9", nil), 503, "no_master")
	assert.Contains(t, unknown.Error.Message,
		`this node knows of no worker "n-9", and cannot ask: no master`, "it may have joined since")
	wantError(t, w.do("GET", clusterURL+"/master", nil), 503, "no_master")
}

func TestWithoutMaster_StatusNamesTheLastOneAsTheLast(t *testing.T) {
	r := withoutMaster(t).do("GET", clusterURL+"/status", nil)
	require.Equal(t, 200, r.status, "%s", r.body)
	body := string(r.body)
	assert.Contains(t, body, `"state":"no_master","master":null`)
	assert.Contains(t, body, "this node hears 1 of the 3 voters")
	assert.Contains(t, body, "the last master was n-1, and")
	assert.Contains(t, body, `"unknown":["master"`)
	doc, _ := readDocument(t)
	assertDescribed(t, doc, "ClusterStatus", r.body)
}

func TestWithoutMaster_JobsAreShownAsThisNodeLastKnewThem(t *testing.T) {
	w := withoutMaster(t)
	r := w.do("GET", clusterURL+"/jobs", nil)
	require.Equal(t, 200, r.status, "%s", r.body)
	assert.Contains(t, string(r.body), `"job_id":"5"`)
	assert.Contains(t, string(r.body), `"unchecked":true`)
	doc, _ := readDocument(t)
	assertDescribed(t, doc, "JobList", r.body)
	r = w.do("GET", clusterURL+"/jobs?kind=repair", nil)
	assert.NotContains(t, string(r.body), `"job_id":"5"`)
	r = w.do("GET", clusterURL+"/jobs/4", nil)
	require.Equal(t, 200, r.status, "%s", r.body)
	assert.Contains(t, string(r.body), `"kind":"repair"`)
	assert.Contains(t, string(r.body), `"unchecked":true`)
	assertDescribed(t, doc, "Job", r.body)
	wantError(t, w.do("GET", clusterURL+"/jobs/6", nil), 503, "no_master")
}

func TestWithoutMaster_AFileIsMarkedWhetherThisNodeKnowsItOrNot(t *testing.T) {
	w := inMemory(t, Config{})
	w.put("/a", []byte("one"))
	w.gw.unchecked = true
	for _, method := range []string{"GET", "HEAD"} {
		for _, query := range []string{"", "?receipt"} {
			found := w.do(method, fileURL+"/a"+query, nil)
			assert.Equal(t, 200, found.status, "%s %s", method, query)
			assert.Equal(t, "unchecked", found.header.Get("X-Storage-Consistency"), "%s %s", method, query)
			missing := w.do(method, fileURL+"/b"+query, nil)
			assert.Equal(t, 503, missing.status, "%s %s: it may exist", method, query)
			assert.Equal(t, "unchecked", missing.header.Get("X-Storage-Consistency"), "%s %s", method, query)
			assert.NotEmpty(t, missing.header.Get("Retry-After"))
		}
	}
	r := w.readBatch(`{"paths":["/b","/a"]}`)
	assert.Equal(t, 200, r.status)
	assert.Equal(t, "unchecked", r.header.Get("X-Storage-Consistency"))
	entries := tar.NewReader(bytes.NewReader(r.body))
	for _, want := range []string{"no_master", ""} {
		h, err := entries.Next()
		require.NoError(t, err)
		assert.Equal(t, want, h.PAXRecords[batch.PaxError])
		assert.Equal(t, "true", h.PAXRecords[batch.PaxUnchecked])
	}
	assert.Equal(t, 200, w.readBatch(`{"paths":["/b"]}`).status, "what this node does not know is told for each file")
}

func TestWithoutMaster_NothingIsChangedOnTheGroundOfOldSettings(t *testing.T) {
	w := inMemory(t, Config{})
	w.gw.unchecked = true
	wantError(t, w.do("PUT", "http://tiercel/api/v1/storage/tiers/1/config", strings.NewReader(`{"copies":2}`)),
		503, "no_master")
	wantError(t, w.do("PUT", clusterURL+"/config", strings.NewReader(`{"compaction":{"dead_share":0.5}}`),
		"If-Match: *"), 503, "no_master")
}

// A new GET route is covered automatically: it must fail, or mark its response.
func TestWithoutMaster_EveryReadFailsOrIsMarked(t *testing.T) {
	exempt := map[string]string{
		"/whoami":   "it uses only the node's token file or leased credentials",
		"/versions": "it sets CheckedOnly", "/uploads": "it sets CheckedOnly", "/uploads/{id}": "it sets CheckedOnly",
		"/encoding":  "the gateway sets CheckedOnly",
		"/lifecycle": "the gateway sets CheckedOnly", "/cluster/status": "its body has the state no_master",
		"/releases": "it sets CheckedOnly", "/releases/diff": "it sets CheckedOnly",
		"/releases/image":   "it sets CheckedOnly",
		"/releases/staging": "it sets CheckedOnly", "/buckets": "it sets CheckedOnly",
		"/feeds": "it sets CheckedOnly", "/changes": "it sets CheckedOnly",
		"/audit": "it reads the nodes' files", "/audit/rules": "Access.Refresh is quorum-checked",
		"/webhooks":            "Access.Refresh is quorum-checked",
		"/cluster/join-tokens": "Access.Refresh is quorum-checked",
		"/cluster/authorities": "Access.Refresh is quorum-checked",
	}
	arguments := strings.NewReplacer("{path:*}", "a", "workers/{id}", "workers/n-2", "tiers/{id}", "tiers/1",
		"{id}", "4", "/explain", "/explain?path=/a")
	for _, d := range storageRoutes() {
		path, _, _ := strings.Cut(d.path, "?")
		// Links are not read through the Gateway. Their reads set CheckedOnly.
		if d.method != "GET" || exempt[path] != "" || strings.HasPrefix(path, "/cluster/links") {
			continue
		}
		t.Run(path, func(t *testing.T) {
			w := withoutMaster(t)
			w.put("/a", []byte("one"))
			w.gw.unchecked, w.gw.license = true, &messages.LicenseInfo{Level: "standard"}
			if r := w.do("GET", storageURL+arguments.Replace(path), nil); r.status != 503 {
				require.Equal(t, 200, r.status, "%s", r.body)
				assert.Equal(t, "unchecked", r.header.Get("X-Storage-Consistency"))
			}
		})
	}
}
