package routes

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"tiercel/httpapi/hub"
	"tiercel/httpapi/hub/cas"
	"tiercel/internal/data/xet/wire"
)

const repo = "/hub/api/models/org/repo"

// stages matches the calls with which a push creates the hidden place for its content.
const stages = "ChangeRelease.STAGE|ChangeMultipart.BEGIN"

func (r *rig) hubExamples() (all []example) {
	r.must(request{line: "POST /hub/api/repos/create", body: `{"name":"repo","organization":"org"}`})
	known := r.hubRequests()
	routes := slices.DeleteFunc(hub.Routes(), func(route string) bool { return strings.HasSuffix(route, " xet") })
	for _, route := range cas.Routes() {
		routes = append(routes, strings.Replace(route, " ", " xet/", 1))
	}
	for _, route := range routes {
		e, ok := known[route]
		require.True(r.t, ok, "add an example of %q to hubRequests", route)
		delete(known, route)
		e.route = "hub " + route
		all = append(all, e)
	}
	require.Empty(r.t, known, "these routes do not exist")
	return all
}

func (r *rig) hubRequests() map[string]example {
	bare := func(line string) example { return example{make: fixed(request{line: line})} }
	changes := func(line, text string) example { return example{takesBody: true, make: fixed(document(line, text))} }
	reads := func(line, text string) example {
		e := changes(line, text)
		e.readOnly = true
		return e
	}
	pathsInfo := reads("POST "+repo+"/paths-info/main", `{"paths":[".gitattributes"]}`)
	pathsInfo.early = "ChangeRelease.LEASE" // which all readers of the release share
	oid := fmt.Sprintf("%x", sha256.Sum256([]byte(content)))
	const half = 51200
	object := fmt.Sprintf("%s/lfs-upload/%s-%d-%d", repo, oid, len(content), half)
	return map[string]example{
		"GET /api/models": bare("GET /hub/api/models"), "GET /api/datasets": bare("GET /hub/api/datasets"),
		"GET resolve":  bare("GET /hub/org/repo/resolve/main/.gitattributes"),
		"GET revision": bare("GET " + repo), "GET tree": bare("GET " + repo + "/tree/main"),
		"GET refs": bare("GET " + repo + "/refs"), "GET commits": bare("GET " + repo + "/commits/main"),
		"GET auth-check": bare("GET " + repo + "/auth-check"), "GET /api/whoami-v2": bare("GET /hub/api/whoami-v2"),
		"GET xet-write-token":  bare("GET " + repo + "/xet-write-token/main"),
		"DELETE tag":           bare("DELETE " + repo + "/tag/v1"),
		"DELETE branch":        bare("DELETE " + repo + "/branch/dev"),
		"POST discussions":     bare("POST " + repo + "/discussions"),
		"POST super-squash":    bare("POST " + repo + "/super-squash/main"),
		"POST /api/repos/move": bare("POST /hub/api/repos/move"),

		"POST paths-info":         pathsInfo,
		"PUT settings":            changes("PUT "+repo+"/settings", `{"private":false}`),
		"POST /api/validate-yaml": reads("POST /hub/api/validate-yaml", `{"content":"text"}`),
		"POST preupload":          reads("POST "+repo+"/preupload/main", `{"files":[{"path":"a","size":1}]}`),
		"POST .git/info/lfs/objects/batch": reads("POST /hub/org/repo.git/info/lfs/objects/batch",
			fmt.Sprintf(`{"operation":"upload","objects":[{"oid":%q,"size":%d}]}`, oid, len(content))),
		"POST /api/repos/create":   changes("POST /hub/api/repos/create", `{"name":"new","organization":"org"}`),
		"DELETE /api/repos/delete": changes("DELETE /hub/api/repos/delete", `{"name":"new","organization":"org"}`),
		"POST duplicate":           changes("POST "+repo+"/duplicate", `{"repository":"org/copy"}`),
		"POST tag":                 changes("POST "+repo+"/tag/main", `{"tag":"v1"}`),
		"POST branch":              changes("POST "+repo+"/branch/dev", `{"startingPoint":"main"}`),
		"POST commit":              r.commit(),
		"PUT lfs-upload": {takesBody: true, early: stages,
			make: fixed(request{line: "PUT " + object + "/1", body: content[:half]})},
		"POST lfs-upload": {takesBody: true, make: func() request {
			r.must(request{line: "PUT " + object + "/1", body: content[:half]})
			r.must(request{line: "PUT " + object + "/2", body: content[half:]})
			return document("POST "+object, "{}")
		}},

		"GET xet/v1/chunks":  bare("GET " + repo + "/xet/SESSION/v1/chunks/default/" + wire.Hash{1}.String()),
		"POST xet/v1/xorbs":  {takesBody: true, early: stages, make: func() request { return r.xorb() }},
		"POST xet/shards":    r.shard("shards"),
		"POST xet/v1/shards": r.shard("v1/shards"),
		"POST xet/v2/shards": r.shard("v2/shards"),
	}
}

// commit returns the example of a commit. One that is cut may stage files, but must discard them.
func (r *rig) commit() example {
	file := func(path string) string {
		return fmt.Sprintf(`{"key":"file","value":{"path":%q,"encoding":"base64","content":%q}}`+"\n", path,
			base64.StdEncoding.EncodeToString([]byte(content[:9000]+path)))
	}
	stagings := func() string { return r.must(request{line: "GET " + base + "/releases/staging"}).body }
	var before string
	return example{
		takesBody: true, early: "ChangeRelease.(STAGE|DISCARD|LEASE|END_LEASE)",
		make: func() request {
			before = stagings()
			return records("POST "+repo+"/commit/main", `{"key":"header","value":{"summary":"push"}}`+"\n",
				file("a"), file("b"))
		},
		check: func() { require.Equal(r.t, before, stagings()) },
	}
}

var (
	xorbName  = wire.Hash{1}
	xetChunks = []string{content[:20_000], content[1:20_001]}
)

// xorb returns the upload of xetChunks to a new session.
func (r *rig) xorb() request {
	session := r.find(r.must(request{line: "GET " + repo + "/xet-write-token/main"}), `"casUrl":".*?(/hub/.*?)"`)
	var parts []string
	for _, chunk := range xetChunks {
		size := uint64(len(chunk))
		parts = append(parts, string(binary.LittleEndian.AppendUint64(nil, size<<40|size<<8))+chunk)
	}
	return records("POST "+session+"/v1/xorbs/default/"+xorbName.String(), parts...)
}

// shard returns the example that makes a file of a xorb.
func (r *rig) shard(resource string) example {
	entry := func(to []byte, h wire.Hash, fields ...uint32) []byte {
		for word := range slices.Chunk(h[:], 8) {
			slices.Reverse(word)
		}
		to, _ = binary.Append(append(to, h[:]...), binary.LittleEndian, fields) // it has a fixed size
		return to
	}
	var chunks []wire.Chunk
	for _, chunk := range xetChunks {
		chunks = append(chunks, wire.Chunk{Hash: wire.NewChunkHasher().Sum([]byte(chunk)), Bytes: uint32(len(chunk))})
	}
	whole := strings.Join(xetChunks, "")
	shard, bookend := wire.AppendHead(nil)[:wire.EntryBytes], wire.AppendHead(nil)[wire.EntryBytes:]
	shard = entry(shard, wire.Hash{}, 1<<30, 1, 0, 0)
	shard = entry(shard, xorbName, 0, uint32(len(whole)), 0, uint32(len(chunks)))
	shard = append(entry(shard, sha256.Sum256([]byte(whole)), 0, 0, 0, 0), bookend...)
	shard = append(wire.AppendXorb(shard, xorbName, chunks), bookend...)
	return example{takesBody: true, needsLength: true, make: func() request {
		xorb := r.xorb()
		r.must(xorb)
		session, _, _ := strings.Cut(xorb.line, "/v1/xorbs")
		return request{line: session + "/" + resource, body: string(shard)}
	}}
}
