package repository

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/backups"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
)

// stub stands in for a cluster with one tenant. It has none of the catalog's rules: it accepts every entry unless the
// test gives it another verdict, and records what it was sent.
//
// A call is named "snapshot", "read", "renew", "release", "keys", "rules", "store" or "hash", after the action of a
// restore, such as "INSTALL", or after its route and its subject, such as "releases /m/", "files /m/" or "stat v2".
type stub struct {
	t      *testing.T
	client *tiercel.Client
	mu     sync.Mutex
	calls  []string
	// faults has the outcomes of the next calls with a name. nil lets a call succeed.
	faults map[string][]error
	// tamper may change the response to a call of /cluster/backup-calls.
	tamper func(call string, answer *messages.BackupAnswer)

	snapshots []rows // of the next backups; the last one is repeated
	pin       uint64
	records   []string // by the offset of their extent
	reported  *messages.SavedBackup

	rules     []*messages.EncodingRule
	verdicts  map[string][]messages.RestoreVerdict // the next ones for an action and a label, such as "INSTALL /a"
	steps     []*messages.Restore
	stored    []*messages.RestoreRecords_Record
	installed entries
	releases  []api.Release
	files     map[string][]api.FileDetails // by the id of their release; "" has the plain files
	vanishing []api.File                   // each listing has them, but they are deleted before they are looked up
	quotas    []api.Quota
}

// rows is a catalog.
type rows map[string]proto.Message

// errTrailingByte is a fault that appends a byte to an otherwise valid response.
var errTrailingByte = rejection("trailing byte")

func rejection(code model.Code) *model.Error { return model.Errorf(code, "", "rejected by the test") }

// pipes is a listener for connections in memory, which also work with a fake clock.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

func (p pipes) Close() error {
	close(p.closed)
	return nil
}

func (p pipes) Accept() (net.Conn, error) {
	select {
	case conn := <-p.conns:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p pipes) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case p.conns <- far:
		return near, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func newStub(t *testing.T) *stub {
	c := &stub{
		t: t, pin: 1, faults: map[string][]error{}, tamper: func(string, *messages.BackupAnswer) {},
		verdicts: map[string][]messages.RestoreVerdict{}, files: map[string][]api.FileDetails{},
	}
	listener := pipes{make(chan net.Conn), make(chan struct{})}
	server := &http.Server{Handler: c}
	go func() { _ = server.Serve(listener) }()
	var err error
	c.client, err = tiercel.New(tiercel.Options{Server: "127.0.0.1:1", NoSpread: true, Dial: listener.dial})
	require.NoError(t, err)
	t.Cleanup(func() {
		c.client.Close()
		assert.NoError(t, server.Close())
	})
	return c
}

// runWithFakeClock runs a subtest in which pauses take no time.
func runWithFakeClock(t *testing.T, name string, run func(*testing.T)) {
	// The codecs are shared by all tests, so their channels must be made outside of the fake clock's bubble.
	_, err := decodeLeaf(compressor().EncodeAll(forgedEntries(t, 0, nil, "/a"), []byte{0}))
	require.NoError(t, err)
	t.Run(name, func(t *testing.T) { synctest.Test(t, run) })
}

// called returns the calls whose names begin with one of some prefixes.
func (c *stub) called(prefixes ...string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.calls), func(call string) bool {
		return !slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(call, prefix) })
	})
}

// takeNext removes the first value of a key, and returns it, or otherwise a default.
func takeNext[T any](queues map[string][]T, key string, otherwise T) T {
	queue := queues[key]
	if len(queue) == 0 {
		return otherwise
	}
	queues[key] = queue[1:]
	return queue[0]
}

func (c *stub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the command has ended
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	m := &messages.BackupCall{}
	query := r.URL.Query()
	route := path.Base(r.URL.Path)
	name := strings.TrimSpace(route + " " + query.Get("directory") + query.Get("prefix") + query.Get("release"))
	switch route {
	case "backup":
		name = "snapshot"
	case "backup-calls":
		assert.NoError(c.t, messages.DecodeLink(body, m, func(int64) error { return nil }))
		name = nameOfCall(m)
	}
	c.calls = append(c.calls, name)
	fault, _ := takeNext(c.faults, name, nil).(*model.Error)
	var response []byte
	switch {
	case fault != nil && fault != errTrailingByte:
		w.WriteHeader(http.StatusBadRequest) // which the client does not retry
		response, err = json.Marshal(api.Error{
			Error: api.ErrorBody{Code: string(fault.Code), Message: fault.Message, Details: fault.Details},
		})
	case name == "snapshot":
		w.Header().Set("X-Backup-Index", "1")
		w.Header().Set("X-Backup-ID", fmt.Sprint(c.pin))
		w.Header().Set("X-Cluster-ID", "own")
		response = c.snapshot()
	case m.Kind != nil:
		answer := c.answer(m)
		c.tamper(name, answer)
		var chunks [][]byte
		chunks, _, err = messages.EncodeLink(answer)
		response = bytes.Join(chunks, nil)
	default:
		response, err = json.Marshal(c.answerJSON(r, body))
	}
	assert.NoError(c.t, err)
	if fault == errTrailingByte {
		response = append(response, 0)
	}
	w.Header().Set("Content-Length", fmt.Sprint(len(response)))
	_, _ = w.Write(response)
}

func nameOfCall(m *messages.BackupCall) string {
	switch {
	case m.GetRead() != nil:
		return "read"
	case m.GetRelease().GetAfterSeconds() > 0:
		return "renew"
	case m.GetRelease() != nil:
		return "release"
	case m.GetCheckKeys() != nil:
		return "keys"
	case m.GetStore() != nil:
		return "store"
	case m.GetHash() != nil:
		return "hash"
	case m.GetRestore() != nil:
		return m.GetRestore().Action.String()
	}
	return "rules"
}

func (all rows) pairs(t *testing.T) (pairs []kv.Pair) {
	for _, key := range slices.Sorted(maps.Keys(all)) {
		value, err := proto.Marshal(all[key])
		assert.NoError(t, err)
		pairs = append(pairs, kv.Pair{Key: key, Value: string(value)})
	}
	return pairs
}

func (c *stub) snapshot() []byte {
	fs := vfs.NewMemFS(1)
	w, err := snapshot.Create(fs, snapshot.Meta{Index: 1, Term: 1, ClusterVersion: model.CatalogFormat.Newest})
	assert.NoError(c.t, err)
	assert.NoError(c.t, w.WriteChunk(c.snapshots[0].pairs(c.t)))
	assert.NoError(c.t, w.Finish())
	data, _, err := snapshot.ReadPiece(fs, 1, 0, 1<<20)
	assert.NoError(c.t, err)
	if len(c.snapshots) > 1 {
		c.snapshots = c.snapshots[1:]
	}
	return data
}

func (c *stub) answer(m *messages.BackupCall) *messages.BackupAnswer {
	answer := &messages.BackupAnswer{Rules: c.rules}
	for _, x := range m.GetRead().GetExtents() {
		body := []byte(c.records[x.Offset])
		answer.Pieces = append(answer.Pieces, &messages.LinkPiece{Body: body, Crc32C: backups.Checksum(body)})
	}
	if saved := m.GetRelease().GetSaved(); saved != nil {
		c.reported = saved
	}
	for _, record := range m.GetStore().GetRecords() {
		c.stored = append(c.stored, record)
		answer.Pieces = append(answer.Pieces, &messages.LinkPiece{})
	}
	if step := m.GetRestore(); step != nil {
		c.steps = append(c.steps, step)
		answer.Result = &messages.CommandResult{Verdicts: c.decide(step)}
	}
	return answer
}

// The verdicts of the catalog.
const (
	isUnchanged   = messages.RestoreVerdict_RESTORE_UNCHANGED
	isNeeded      = messages.RestoreVerdict_RESTORE_NEEDED
	isDone        = messages.RestoreVerdict_RESTORE_DONE
	isTaken       = messages.RestoreVerdict_RESTORE_EXISTS
	isUnversioned = messages.RestoreVerdict_RESTORE_UNVERSIONED
	isAdapted     = messages.RestoreVerdict_RESTORE_ADAPTED
	isUnhashed    = messages.RestoreVerdict_RESTORE_UNHASHED
	isRefused     = messages.RestoreVerdict_RESTORE_REFUSED
)

// say sets the next verdicts for an action and a label.
func (c *stub) say(key string, verdicts ...messages.RestoreVerdict) { c.verdicts[key] = verdicts }

func (c *stub) decide(step *messages.Restore) (verdicts []byte) {
	if step.Action == messages.Restore_FIND {
		for _, part := range step.Parts {
			v := isNeeded
			if slices.ContainsFunc(c.stored, func(r *messages.RestoreRecords_Record) bool { return r.Part == part }) {
				v = isUnchanged
			}
			verdicts = append(verdicts, byte(v))
		}
	}
	for _, e := range step.Entries {
		usual := isDone
		if step.Action == messages.Restore_COMPARE {
			usual = isNeeded
		}
		v := takeNext(c.verdicts, step.Action.String()+" "+label(e), usual)
		verdicts = append(verdicts, byte(v))
		switch v {
		case isDone, isAdapted:
			c.installed = append(c.installed, e)
			if r := e.GetRelease(); r != nil {
				c.releases = append(c.releases, api.Release{Directory: e.Path, Name: r.Name, Digest: r.Digest})
			}
		case isUnhashed, isRefused:
			return verdicts // as in the catalog, these end a command
		}
	}
	return verdicts
}

func (c *stub) answerJSON(r *http.Request, body []byte) any {
	query := r.URL.Query()
	switch path.Base(r.URL.Path) {
	case "releases":
		return c.releasesOf(query.Get("directory"))
	case "files":
		listing := api.Listing{Files: slices.Clone(c.vanishing)}
		for _, f := range c.files[""] {
			if strings.HasPrefix(f.Path, query.Get("prefix")) {
				listing.Files = append(listing.Files, api.File{Path: f.Path})
			}
		}
		return listing
	case "stat":
		var request api.BatchStat
		assert.NoError(c.t, json.Unmarshal(body, &request))
		assert.NotEmpty(c.t, request.Paths)
		assert.LessOrEqual(c.t, len(request.Paths), model.MaxListLimit)
		isOther := func(f api.FileDetails) bool { return !slices.Contains(request.Paths, f.Path) }
		return api.FileDetailsList{Files: slices.DeleteFunc(slices.Clone(c.files[query.Get("release")]), isOther)}
	case "activate":
		var request api.ActivateRequest
		assert.NoError(c.t, json.Unmarshal(body, &request))
		for i, have := range c.releases {
			if have.Directory == request.Directory {
				assert.Equal(c.t, have.Current, have.Name == *request.IfCurrent)
				c.releases[i].Current = have.Name == request.Name
			}
		}
	case "quotas":
		if r.Method == http.MethodGet {
			return api.QuotaList{Quotas: c.quotas}
		}
		c.quotas = []api.Quota{{}}
		assert.NoError(c.t, json.Unmarshal(body, &c.quotas[0]))
	}
	return struct{}{}
}

func (c *stub) releasesOf(dir string) (list api.ReleaseList) {
	for _, r := range c.releases {
		if r.Directory == dir {
			list.Releases = append(list.Releases, r)
		} else if strings.HasPrefix(r.Directory, dir) {
			list.Directories = append(list.Directories, r.Directory)
		}
	}
	if len(list.Releases) > 0 {
		list.Directories = nil
	}
	return list
}

// has gives the cluster some files, in a release or, if that is "", as plain files.
func (c *stub) has(release string, all ...*entry) {
	for _, e := range all {
		row := e.GetFile().Attributes
		c.files[release] = append(c.files[release], api.FileDetails{
			Path: e.Path, SizeBytes: int64(row.SizeBytes), SHA256: fmt.Sprintf("%x", row.SHA256()),
			ChecksumCRC32C: string(parse.AppendFileChecksum(nil, row)),
		})
	}
}

// hasCurrent gives a directory a current release with some files, but no plain files.
func (c *stub) hasCurrent(dir, name string, all ...*entry) {
	c.releases = append(c.releases,
		api.Release{Directory: dir, Name: name, ID: name, Digest: "digest of " + name, Current: true})
	c.has(name, all...)
}
