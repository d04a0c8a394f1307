package drill

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	stdmaps "maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/tools/procs"
)

var (
	currentFixture = strconv.Itoa(model.ClusterVersion)
	updateFixture  = flag.Bool("update", false, "write the fixture of the current format")
	forceFixture   = flag.Bool("force", false, "let -update replace a fixture")
)

const (
	// fixtureIP is in the stored addresses. No drill listens there, so an opened fixture never calls another cluster.
	fixtureIP = "127.0.66.1"
	// fixtureSeconds is the length of everything that expires by the date: 90 years.
	fixtureSeconds = 90 * 365 * 24 * 3600
)

// fixtureWriter uses every feature that leaves something on disk, and notes the facts that follow from its requests.
type fixtureWriter struct {
	*fixture
	peer     *procs.Cluster      // the other end of the link, and the upstream of the mirror
	listings map[string][]string // requests whose responses become facts, with the JSON objects that they must have
	changes  []fact              // are checked last
	unsaved  bool                // the backup lacks what is written now
}

// useAllFeatures starts a cluster of a program that has this cluster version, and uses every feature of that version.
func useAllFeatures(t *testing.T, program string, version uint32) *fixtureWriter {
	w := &fixtureWriter{fixture: &fixture{t: t, program: program, dir: t.TempDir()}, listings: map[string][]string{}}
	since := func(first uint32, step func()) func() {
		if version < first {
			return func() {}
		}
		return step
	}
	for _, step := range []func(){
		w.create, w.access, since(31, w.feeds), w.files, w.encodings, w.versions, w.releases, since(31, w.image), w.hub,
		w.buckets, w.operate, w.unfinished, w.link, w.backUp, w.afterBackup,
	} {
		step()
		require.False(t, t.Failed())
	}
	return w
}

func writeFixture(t *testing.T, to string) {
	if !*forceFixture {
		require.NoDirExists(t, to, "a released fixture never changes; FORCE=1 replaces one that is not released")
	}
	w := useAllFeatures(t, build(t), model.ClusterVersion)
	w.stop()
	require.False(t, t.Failed())
	expected, err := json.MarshalIndent(w.expectations, "", " ")
	require.NoError(t, err)
	archive := w.pack()
	require.Less(t, len(archive)+len(expected), 1<<20, "each fixture stays in the repository")
	var document bytes.Buffer
	packed := gzip.NewWriter(&document)
	_, err = packed.Write(fileContent(t, "../../httpapi/openapi.json"))
	require.NoError(t, errors.Join(err, packed.Close()))
	for name, content := range map[string][]byte{
		filepath.Join(to, fixtureExpectations):                           append(expected, '\n'),
		filepath.Join(to, fixtureArchive):                                archive,
		"../../httpapi/testdata/released/" + currentFixture + ".json.gz": document.Bytes(),
	} {
		require.NoError(t, errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, content, 0o644)))
	}
}

// create starts three secure nodes. The third one keeps content in its data directory.
func (w *fixtureWriter) create() {
	t, licence := w.t, filepath.Join(w.t.TempDir(), "licence")
	w.Clients = map[string]api.Credential{
		"admin": {Token: w.run("token create --file tokens --name ops --role admin --cluster")},
	}
	w.run("keyring create keyring --name lab --tenants default")
	text := w.run("license issue --level enterprise --valid-from 2020-01-01 --expires 2118-12-31")
	require.NoError(t, os.WriteFile(licence, []byte(text), 0o600))
	for _, disk := range []string{"node-1-disk-a", "node-1-disk-b", "node-2-disk-a", "node-2-disk-b"} {
		require.NoError(t, os.Mkdir(w.path(disk), 0o700))
	}
	var err error
	w.peer, err = procs.Start(procs.Options{
		Binary: w.program, Dir: t.TempDir(), Nodes: 1, IP: fixtureIP, Args: []string{"--s3=off"},
		Plain: "the recorded link and mirror have no secrets",
	})
	require.NoError(t, err)
	t.Cleanup(w.peer.Kill)

	w.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	var joinToken string
	opt := procs.Options{Dir: w.dir, Nodes: 3, IP: fixtureIP, License: procs.Unlicensed, Args: []string{
		"--journal-interval=500ms", "--hub-upstream", w.peer.Nodes[0].Server() + "/hub", "--hub-allow=upstream/*",
	}}
	w.start(procs.Start, opt, func(n int) []string { // it is called when the first node is ready, too
		disks := w.disks(fmt.Sprint("node-", n))
		if n == 1 {
			return append(disks, "--secure", "--license", licence)
		}
		if joinToken == "" {
			w.tls.RootCAs.AppendCertsFromPEM(fileContent(t, w.path("node-1/tls/ca.crt")))
			cli := &managedNode{t: t, program: w.program, dir: w.path("node-1")}
			joinToken = cli.invite()[3]
		}
		return append(disks, "--join-token", joinToken)
	})
}

func (w *fixtureWriter) must(request, body string, headers ...string) rawResponse {
	w.t.Helper()
	r := w.send(request, body, headers...)
	assert.Equal(w.t, 2, r.status/100, "%s %.100q: %d %.500s", request, body, r.status, r.body)
	return r
}

// expect adds a fact. It replaces an earlier one with the same request.
func (w *fixtureWriter) expect(want fact) {
	want.NotInBackup = want.NotInBackup || w.unsaved
	w.Facts = append(slices.DeleteFunc(w.Facts, func(old fact) bool { return old.Request == want.Request }), want)
}

func (w *fixtureWriter) content(request, content string, headers ...string) {
	w.expect(fact{
		Request: request, SHA256: hexSHA256(content), Headers: headers, Send: customerKeyFor(request),
		Coded: strings.Contains(request, "/coded/"),
	})
}

// put stores a file at "CLIENT PATH". A GET must return its content, its ETag and the headers.
func (w *fixtureWriter) put(at, content string, headers ...string) rawResponse {
	w.t.Helper()
	r := w.must(strings.Replace(at, " ", " PUT ", 1), content, append(customerKeyFor(at), headers...)...)
	w.content(strings.Replace(at, " ", " GET ", 1), content, append(headers, "ETag: "+r.header.Get("ETag"))...)
	return r
}

// set changes a setting. The listing must have an object with the fields of body.
func (w *fixtureWriter) set(request, body, listing string, headers ...string) rawResponse {
	w.t.Helper()
	w.listings[listing] = append(w.listings[listing], body)
	return w.must(request, body, headers...)
}

// recordListings turns the responses of the listings into facts, which also show that nothing else exists.
func (w *fixtureWriter) recordListings() {
	for _, request := range slices.Sorted(stdmaps.Keys(w.listings)) {
		var response any
		w.must(request, "").into(w.t, &response)
		omitted := []string{"next_cursor"}
		if strings.Contains(request, "/config") || strings.Contains(request, "/quotas") {
			omitted = []string{ // these differ after a restore
				"version", "without_effect", "files", "logical_bytes", "used_bytes", "reserved_bytes",
				"forecast_full_at",
			}
		}
		objects := objectsIn(response)
		for _, o := range objects {
			for _, name := range omitted {
				delete(o, name)
			}
		}
		for _, body := range w.listings[request] {
			var want any
			require.NoError(w.t, json.Unmarshal([]byte(body), &want))
			assert.True(w.t, slices.ContainsFunc(objects, func(o map[string]any) bool {
				return reflect.DeepEqual(want, withFieldsOf(want, o))
			}), "%s lacks %s: %v", request, body, response)
		}
		w.expect(fact{Request: request, JSON: response})
	}
}

// objectsIn returns the objects in a JSON value, at any depth.
func objectsIn(value any) (all []map[string]any) {
	items, _ := value.([]any)
	if o, ok := value.(map[string]any); ok {
		all = append(all, o)
		for _, v := range o {
			items = append(items, v)
		}
	}
	for _, item := range items {
		all = append(all, objectsIn(item)...)
	}
	return all
}

// change adds a request that is sent to the opened fixture after all other facts were checked.
func (w *fixtureWriter) change(want fact) {
	want.NotInBackup = w.unsaved
	w.changes = append(w.changes, want)
}

// backUp makes both kinds of backup, which take snapshots.
func (w *fixtureWriter) backUp() {
	w.unsaved = false
	w.recordListings()
	identity, err := age.GenerateHybridIdentity()
	require.NoError(w.t, err)
	require.NoError(w.t, os.WriteFile(w.path("identity"), []byte(identity.String()), 0o600))
	held := w.openVolumes()
	w.run("backup create --include-tier3 --to backup --recipient " + identity.Recipient().String())
	w.run("backup catalog.backup")
	// The master seals these one after the other. A later write must go to a volume that stays open.
	w.until("the seals of the backup", func() bool {
		return !slices.ContainsFunc(w.openVolumes(), func(id uint64) bool { return slices.Contains(held, id) })
	})
}

// openVolumes returns the open volumes of tier 1.
func (w *fixtureWriter) openVolumes() (ids []uint64) {
	var explained api.Explanation
	w.must("admin GET /cluster/placement/explain?path=/models/coded/new", "").into(w.t, &explained)
	for _, v := range explained.OpenVolumes {
		ids = append(ids, v.VolumeID)
	}
	return ids
}

// stop kills the cluster, because a shutdown would seal all volumes. It records the states of the log.
func (w *fixtureWriter) stop() {
	w.c.Kill()
	w.Facts, w.StateHashes = append(w.Facts, w.changes...), map[uint64]string{}
	var last kv.Index
	w.replay(func(index uint64, _ *messages.Command, hash string, rows kv.Index) {
		w.StateHashes[index], last = hash, rows
	})
	var kinds []string
	kv.Each(last, table.PrefixVolume, func(_, value string) {
		v := &messages.VolumeRow{}
		require.NoError(w.t, proto.Unmarshal([]byte(value), v))
		if v.LiveRecords > 0 {
			kinds = append(kinds, fmt.Sprint("tier ", v.Tier), fmt.Sprint(v.State, " coded=", v.Erasure != 0))
		}
	})
	assert.Subset(w.t, kinds, []string{
		"tier 1", "tier 2", "tier 3", "OPEN coded=false", "OPEN coded=true", "SEALED coded=false", "SEALED coded=true",
	})
}

// pack returns the archive. It has no owners or times, and neither the output of the nodes nor their ballast.
func (w *fixtureWriter) pack() []byte {
	var out bytes.Buffer
	packed, err := zstd.NewWriter(&out, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(64<<20))
	require.NoError(w.t, err)
	archive := tar.NewWriter(packed)
	require.NoError(w.t, fs.WalkDir(os.DirFS(w.dir), ".", func(name string, e fs.DirEntry, err error) error {
		output, _ := filepath.Match("node-?.log", name) // the pattern is valid
		switch {
		case err != nil || output || filepath.Base(name) == "ballast":
			return err
		case e.IsDir():
			return archive.WriteHeader(&tar.Header{Name: name + "/", Typeflag: tar.TypeDir, Mode: 0o700})
		}
		content := fileContent(w.t, w.path(name))
		require.NoError(w.t, archive.WriteHeader(&tar.Header{Name: name, Size: int64(len(content)), Mode: 0o600}))
		_, err = archive.Write(content)
		return err
	}))
	require.NoError(w.t, errors.Join(archive.Close(), packed.Close()))
	return out.Bytes()
}
