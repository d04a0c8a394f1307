package drill

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// allVersions lists the files of the default tenant. Files that are written after the backup use the tenant acme.
const allVersions = "owner GET /versions?prefix=/&limit=1000"

func (w *fixtureWriter) access() {
	const grants = `"grants":[{"prefix":"/models/","actions":["read"]}]`
	w.set("admin PUT /principals/owner", `{"role":"admin"}`, "admin GET /principals?tenant=default")
	for _, c := range [][3]string{
		{"owner", "/tokens", `"principal":"owner"`}, {"hub", "/tokens", `"principal":"owner"`},
		{"s3", "/keys", `"principal":"owner"`}, {"acme", "/tokens", `"tenant":"acme","role":"admin"`},
		{"loader", "/tokens", fmt.Sprint(grants, `,"expires_in_seconds":`, fixtureSeconds)},
		{"revoked", "/tokens", grants},
	} {
		var made api.Credential
		w.must("admin POST "+c[1], fmt.Sprintf(`{"name":%q,%s}`, c[0], c[2])).into(w.t, &made)
		w.Clients[c[0]] = made
	}
	w.must("admin DELETE /tokens/revoked", "")
	w.listings["admin GET /tokens?tenant=default"] = []string{`{"name":"loader",` + grants + `}`}
	w.listings["admin GET /keys?tenant=default"] = []string{`{"name":"s3","principal":"owner"}`}
	w.expect(fact{Request: "revoked GET /files/models/text", Status: 401})
	w.expect(fact{Request: "loader GET /files/vectors/text", Status: 403})
	w.expect(fact{Request: "loader GET /files/models/text"})
	w.set("admin PUT /issuers/corp", `{"url":"https://issuer.example","audiences":["tiercel"],"jwks":
		"{\"keys\":[{\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"x\":\"n-wjTP_fGg0jWZLAj7ScINDXxPvWSkY8cw7oRICZLR4\"}]}",
		"mappings":[{"claims":{"sub":"ci"},"tenant":"default","principal":"owner"}]}`, "admin GET /issuers")
	w.set("admin POST /quotas", `{"tenant":"default","limit_bytes":10000000000,"limit_files":100000}`,
		"admin GET /quotas?tenant=default")
	w.change(fact{Request: "admin POST /quotas/verify", Contains: []string{`"ok":true`}})
	w.set("admin PUT /cluster/config", `{"erasure":{"min_record_bytes":16384},"rebalance":{"automatic":false}}`,
		"admin GET /cluster/config", "If-Match: *")
	w.set("admin PUT /tiers/3/config", `{"prefixes":["/cache/","/scratch/"]}`, "admin GET /tiers/3/config")
	w.must("owner PUT /audit/rules", `{"prefix":"/vault/","actions":["read"]}`)
	w.expect(fact{Request: "owner GET /audit/rules", Contains: []string{`"/vault/"`}, NotInBackup: true})
	w.expect(fact{
		Request: "admin GET /audit?kind=change&limit=1000", Contains: []string{"/scratch/"}, NotInBackup: true,
	})
}

// listed notes that the listing of all versions has these fields for a path.
func (w *fixtureWriter) listed(path, fields string) {
	w.listings[allVersions] = append(w.listings[allVersions], fmt.Sprintf(`{"path":%q,%s}`, path, fields))
}

func (w *fixtureWriter) files() {
	for i, dir := range []string{"/models/", "/vectors/", "/cache/"} {
		text := strings.Repeat(dir, 1000)
		w.put("owner /files"+dir+"empty", "")
		w.put("owner /files"+dir+"text", text, "Content-Type: text/plain", "X-Meta-Run: 7", "Cache-Control: no-cache")
		w.must("owner POST /copy", fmt.Sprintf(`{"from":"%stext","to":"%[1]scopy"}`, dir))
		w.must("owner POST /move", fmt.Sprintf(`{"from":"%scopy","to":"%[1]sgrößer"}`, dir))
		w.content("owner GET /files"+dir+"größer", text, "X-Meta-Run: 7")
		w.listed(dir+"größer", fmt.Sprintf(`"tier":%d,"size_bytes":%d`, i+1, len(text)))
		w.change(fact{Request: "owner PUT /files" + dir + "new", Body: dir})
		w.change(fact{Request: "owner GET /files" + dir + "new", SHA256: hexSHA256(dir)})
	}
	w.put("owner /files/vectors/promoted", "promoted")
	w.must("owner POST /retier", `{"path":"/vectors/promoted","tier":1}`)
	w.listed("/vectors/promoted", `"tier":1`)
	w.must("owner POST /batch", `{"path":"/batch/a","data_base64":"YQ=="}
		{"path":"/batch/b","data_base64":"Yg=="}`, "Content-Type: application/x-ndjson", "Idempotency-Key: batch")
	w.must("owner POST /move", `{"from":"/batch/","to":"/renamed/"}`)
	w.content("owner GET /files/renamed/a", "a")
	w.must("owner DELETE /files/renamed/b", "")
	w.put("acme /files/models/text", "of another tenant")
	w.set("owner PUT /lifecycle", `{"prefix":"/cache/","expire_after_seconds":86400}`,
		"owner GET /lifecycle")
	w.set("owner PUT /lifecycle", `{"prefix":"/scratch/","evict":true}`, "owner GET /lifecycle")

	// A file of more than four extents has a manifest, which its copy shares.
	parts := strings.Fields("each part is one extent here")
	upload := w.upload("owner", "/models/parts", parts...)
	w.must("owner POST "+upload+"/complete", `{"path":"/models/parts","size_bytes":23}`)
	w.must("owner POST /copy", `{"from":"/models/parts","to":"/models/copy"}`)
	w.must("owner POST /move", `{"from":"/models/copy","to":"/models/parts-copy"}`)
	w.content("owner GET /files/models/parts", strings.Join(parts, ""))
	w.content("owner GET /files/models/parts-copy", strings.Join(parts, ""))
}

// upload begins an upload, stores parts, and returns its URL.
func (w *fixtureWriter) upload(client, path string, parts ...string) string {
	var u api.Upload
	w.must(client+" POST /uploads?path="+path, "").into(w.t, &u)
	for i, part := range parts {
		w.must(fmt.Sprint(client, " PUT /uploads/", u.UploadID, "?part=", i+1), part)
	}
	return "/uploads/" + u.UploadID
}

// restartThird seals the volumes of the third node, and makes it catch up.
func (w *fixtureWriter) restartThird() {
	require.NoError(w.t, w.c.Nodes[2].Stop(procs.Timeout))
	w.must("owner PUT /files/models/written-by-two", "a")
	require.NoError(w.t, w.c.Nodes[2].Start())
	require.NoError(w.t, w.c.WaitFormed(procs.Timeout))
}

// stored waits until the receipt of a file has these texts, and makes that a fact.
func (w *fixtureWriter) stored(client, path string, texts ...string) {
	want := fact{Request: client + " GET /files" + path + "?receipt", Contains: texts, NotInBackup: true}
	for _, text := range texts {
		w.until(text+" of "+path, func() bool { return strings.Contains(w.must(want.Request, "").body, text) })
	}
	w.expect(want)
}

func (w *fixtureWriter) encodings() {
	const coded, compressed, encrypted = `"erasure":"4+2"`, `"compressed":true`, `"encrypted":true`
	rule := func(body string) { w.set("owner PUT /encoding", body, "owner GET /encoding") }
	weights := random(65_536) // like bf16: a random byte, and one of few exponents. Only the tensor codec shrinks them
	for i := 1; i < len(weights); i += 2 {
		weights[i] = 0x3c + weights[i]&1
	}
	w.put("owner /files/models/coded/converted", strings.Repeat("it was replicated ", 1500))
	require.NoError(w.t, os.Mkdir(w.path("node-3-disk-a"), 0o700))
	w.restartThird()
	const scheme = `{"prefix":"/models/coded/","erasure":"4+2","per_host":2}`
	w.until("the sixth disk", func() bool { return w.send("owner PUT /encoding?dry_run=true", scheme).status == 200 })
	rule(scheme)
	rule(`{"prefix":"/models/coded/secret/","erasure":"4+2","per_host":2,"compress":true,"encrypt":true}`)
	rule(`{"prefix":"/datasets/","compress":true}`)
	rule(`{"prefix":"/vault/","encrypt":true}`)
	w.put("owner /files/models/coded/secret/weights", string(weights)+strings.Repeat("and some text ", 20_000)+"end")
	w.put("owner /files/datasets/large", strings.Repeat("more than one extent ", 420_000))
	w.put("owner /files/vault/first", secretMarker)
	w.stored("owner", "/models/coded/converted", coded)
	w.stored("owner", "/models/coded/secret/weights", coded, compressed, encrypted)
	w.stored("owner", "/datasets/large", compressed)
	w.stored("owner", "/vault/first", encrypted)

	// From now on, sealed volumes stay.
	w.set("admin PUT /cluster/config", `{"compaction":{"dead_share":0,"merge_below_bytes":0}}`,
		"admin GET /cluster/config", "If-Match: *")
	w.run("keyring rotate keyring")
	w.restartThird()
	w.c.Nodes[0].Hangup()
	w.c.Nodes[1].Hangup()
	w.until("content under the second key", func() bool {
		var status struct{ Encryption api.KeyAccount }
		w.put("owner /files/vault/second", secretMarker+"2")
		w.must("admin GET /cluster/status", "").into(w.t, &status)
		used := map[string]int{}
		for _, k := range status.Encryption.Keys {
			if k.ContentBytes > 0 {
				used[k.Name]++
			}
		}
		return used["default"] == 2
	})
}

func (w *fixtureWriter) versions() {
	rule := func(body string) { w.set("owner PUT /versioning", body, "owner GET /versioning") }
	put := func(path, content string, headers ...string) (at string) {
		var r api.Receipt
		w.put("owner /files"+path, content).into(w.t, &r)
		at = fmt.Sprint("/files", path, "?version=", r.Version)
		w.content("owner GET "+at, content, append(headers, "ETag: "+r.ETag)...)
		return at
	}
	put("/history/a", "the null version")
	rule(`{"prefix":"/history/","state":"enabled","keep_seconds":2592000}`)
	_, first, _ := strings.Cut(put("/history/a", "first"), "=")
	purged := put("/history/a", "second")
	w.must("owner POST /rollback", `{"steps":[{"path":"/history/a","version":`+first+`}]}`)
	w.must("owner DELETE "+purged, "")
	w.content("owner GET /files/history/a", "first")
	w.expect(fact{Request: "owner GET " + purged, Status: 404})
	put("/history/deleted", "below a delete marker")
	w.must("owner DELETE /files/history/deleted", "")
	w.expect(fact{Request: "owner GET /files/history/deleted", Status: 404})
	w.listed("/history/deleted", `"delete_marker":true`)

	rule(fmt.Sprintf(`{"prefix":"/locked/","state":"enabled","object_lock":true,
		"default_retention_mode":"governance","default_retention_seconds":%d}`, fixtureSeconds))
	until := time.Now().UTC().Add((fixtureSeconds + 3600) * time.Second).Format(time.RFC3339)
	retained := put("/locked/a", "retained", "X-Storage-Retention-Mode: compliance")
	w.must("owner PUT /lock?bypass_governance=true",
		`{"path":"/locked/a","retention_mode":"compliance","retain_until":"`+until+`"}`)
	held := put("/locked/a", "held", "X-Storage-Retention-Mode: governance")
	w.set("owner PUT /lock", `{"path":"/locked/a","legal_hold":true}`, allVersions)
	for reason, at := range map[string]string{"compliance_retention": retained, "legal_hold": held} {
		w.change(fact{
			Request: "owner DELETE " + at + "&bypass_governance=true", Status: 409, Contains: []string{reason},
		})
	}
}

func (w *fixtureWriter) releases() {
	const dir, list = "/models/org/llm/", "owner GET /releases?directory=/models/org/llm/"
	const of = `{"directory":"` + dir + `","name":`
	w.put("owner /files"+dir+"config.json", `{"shared":true}`)
	for _, name := range []string{"v1", "deleted", "v2", "v3"} {
		var r api.Release
		w.must("owner PUT /files"+dir+"weights", "the weights of "+name)
		w.must("owner POST /releases", fmt.Sprintf(of+`%q,"message":"Train %[1]s"}`, name)).into(w.t, &r)
		if name != "deleted" {
			w.content("hub GET /org/llm/resolve/"+r.ID+"/weights", "the weights of "+name)
			w.listings[list] = append(w.listings[list],
				fmt.Sprintf(`{"name":%q,"id":%q,"message":"Train %[1]s","files":2}`, name, r.ID))
		}
	}
	w.must("owner POST /releases/tags", of+`"v1","tag":"best"}`)
	w.set("owner POST /releases/keep", of+`"v1","keep":true}`, list)
	w.must("owner POST /releases/branches", of+`"v3","branch":"dev"}`)
	w.must("owner POST /releases/activate", of+`"v2"}`)
	w.must("owner POST /releases/leases", of+`"v1","seconds":3600}`)
	w.must("owner DELETE /releases?directory="+dir+"&name=deleted", "")
	w.set("owner PUT /lifecycle", `{"prefix":"`+dir+`","keep_releases":10}`, "owner GET /lifecycle")
	for ref, name := range map[string]string{"best": "v1", "latest": "v2", "dev": "v3"} {
		w.content("owner GET /files"+dir+"weights?release="+ref, "the weights of "+name)
	}
	w.content("owner GET /files"+dir+"weights", "the weights of v2")
	w.change(fact{Request: "owner POST /releases", Body: of + `"v4","if_current":"v2"}`})
}

// image pins the digest of a release that the step releases has published.
func (w *fixtureWriter) image() {
	w.Clients["registry"] = w.Clients["hub"]
	var built api.Image
	w.until("the image has its digest", func() bool {
		w.must("owner POST /releases/image", `{"directory":"/models/org/llm/","name":"v1"}`).into(w.t, &built)
		return built.Digest != ""
	})
	w.expect(fact{
		Request: "registry GET /models/org/llm/manifests/" + built.Digest,
		SHA256:  strings.TrimPrefix(built.Digest, "sha256:"),
	})
}

func (w *fixtureWriter) hub() {
	const repo, recording = "/api/models/org/pushed/", "../../internal/data/xet/wire/testdata/bg4-lz4"
	const xorb = "/v1/xorbs/default/d379c12c82e11257317d6e5381bcb952822629a08868b6960acdff5b698d976b"
	zeros := strings.Repeat("\x00", 2<<20) + "end" // the file of the recording
	w.set("owner PUT /encoding", `{"prefix":"/models/org/pushed/","compress":true}`, "owner GET /encoding")
	w.must("hub POST /api/repos/create", `{"organization":"org","name":"pushed"}`)
	var session struct{ CasURL, AccessToken string }
	w.must("hub GET "+repo+"xet-write-token/main", "").into(w.t, &session)
	xet := rawClient{t: w.t, base: session.CasURL, who: api.Credential{Token: session.AccessToken}, via: w.via}
	xet.must("POST "+xorb, string(fileContent(w.t, recording+".xorb")))
	xet.must("POST /v1/shards", string(fileContent(w.t, recording+".shard")))
	var commit struct{ CommitOid string }
	w.must("hub POST "+repo+"commit/main", fmt.Sprintf(`{"key":"header","value":{"summary":"Push"}}
		{"key":"file","value":{"path":"config.json","encoding":"base64","content":%q}}
		{"key":"lfsFile","value":{"path":"zeros","oid":%q}}
		{"key":"deletedFile","value":{"path":".gitattributes"}}`,
		base64.StdEncoding.EncodeToString([]byte("{}")), hexSHA256(zeros)),
		"Content-Type: application/x-ndjson").into(w.t, &commit)
	w.content("hub GET /org/pushed/resolve/main/config.json", "{}", "X-Repo-Commit: "+commit.CommitOid)
	w.content("hub GET /org/pushed/resolve/"+commit.CommitOid+"/zeros", zeros)
	w.listings["owner GET /releases?directory=/models/org/pushed/"] = []string{`{"id":"` + commit.CommitOid + `"}`}

	var upstream api.Release
	mirrored := strings.Repeat("it is fetched in parts ", 400_000)
	w.set("owner PUT /encoding", `{"prefix":"/models/upstream/","compress":true}`, "owner GET /encoding")
	w.atPeer("default").must("PUT /files/models/upstream/m/weights", mirrored)
	w.atPeer("default").must("POST /releases", `{"directory":"/models/upstream/m/","name":"v1"}`).into(w.t, &upstream)
	w.must("hub GET /upstream/m/resolve/main/weights", "")
	w.until("the mirrored file", func() bool {
		return w.send("owner HEAD /files/models/upstream/m/weights?release=latest", "").status == 200
	})
	w.content("hub GET /upstream/m/resolve/"+upstream.ID+"/weights", mirrored)

	// The catalog commits this many long paths in several steps.
	large := rawClient{t: w.t, base: w.c.Nodes[0].Server() + "/hub", who: w.Clients["acme"], via: w.via}
	lines := `{"key":"header","value":{"summary":"Many"}}
		{"key":"deletedFile","value":{"path":".gitattributes"}}`
	for i := range 500 {
		lines += fmt.Sprintf("\n"+`{"key":"file","value":{"path":"%0900d","encoding":"base64","content":""}}`, i)
	}
	large.must("POST /api/repos/create", `{"organization":"org","name":"large"}`)
	large.must("POST /api/models/org/large/commit/main", lines, "Content-Type: application/x-ndjson")
	large.must("DELETE /api/repos/delete", `{"organization":"org","name":"large"}`)
}

func (w *fixtureWriter) atPeer(tenant string) rawClient {
	return rawClient{t: w.t, base: w.peer.Nodes[0].URL(), tenant: tenant, who: api.Credential{Token: "any"}}
}

func (w *fixtureWriter) buckets() {
	const tag = `<Key>team</Key><Value>vision</Value>`
	w.must("s3 PUT /site", "")
	w.put("s3 /site/page", "page", "X-Amz-Meta-Run: 7", "Content-Type: text/html")
	w.put("s3 /site/folder/", "")
	w.put("s3 /site/sse-s3", secretMarker, "X-Amz-Server-Side-Encryption: AES256")
	w.put("s3 /site/kms", secretMarker, "X-Amz-Server-Side-Encryption: aws:kms",
		"X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id: lab")
	w.put("s3 /site/sse-c", secretMarker)
	for _, s := range [][3]string{ // a path, a document, and a part of it
		{"/site?tagging", `<Tagging><TagSet><Tag>%s</Tag></TagSet></Tagging>`, tag},
		{"/site/page?tagging", `<Tagging><TagSet><Tag>%s</Tag></TagSet></Tagging>`, tag},
		{"/site?policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*",
			"Action":"s3:GetObject","Resource":"%s"}]}`, "arn:aws:s3:::site/public/*"},
		{"/site?cors", `<CORSConfiguration><CORSRule>%s<AllowedMethod>GET</AllowedMethod></CORSRule>
			</CORSConfiguration>`, "<AllowedOrigin>https://example.com</AllowedOrigin>"},
		{"/site?lifecycle", `<LifecycleConfiguration><Rule><ID>logs</ID><Status>Enabled</Status><Filter><Prefix>logs/
			</Prefix></Filter>%s</Rule></LifecycleConfiguration>`, "<Expiration><Days>7</Days></Expiration>"},
	} {
		w.must("s3 PUT "+s[0], fmt.Sprintf(strings.ReplaceAll(s[1], "\n\t\t\t", ""), s[2]))
		w.expect(fact{Request: "s3 GET " + s[0], Contains: []string{s[2]}})
	}
	complete := w.multipart("/site/parts")
	w.must(complete.Request, complete.Body)
	sum := md5.Sum([]byte("a part"))
	w.content("s3 GET /site/parts", "a part", fmt.Sprintf(`ETag: "%x-1"`, md5.Sum(sum[:])))
}

// multipart begins an S3 upload with one part, and returns the request that completes it.
func (w *fixtureWriter) multipart(path string) fact {
	var upload struct {
		ID string `xml:"UploadId"`
	}
	w.must("s3 POST "+path+"?uploads", "").into(w.t, &upload)
	path += "?uploadId=" + url.QueryEscape(upload.ID)
	etag := w.must("s3 PUT "+path+"&partNumber=1", "a part").header.Get("ETag")
	return fact{Request: "s3 POST " + path, Body: "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" +
		etag + "</ETag></Part></CompleteMultipartUpload>"}
}

// operate leaves jobs.
func (w *fixtureWriter) operate() {
	w.unsaved = true
	w.must("admin POST /cluster/scrub", "{}")
	w.expect(fact{Request: "admin GET /cluster/jobs", Contains: []string{`"scrub"`, `"conversion"`}})
}

func (w *fixtureWriter) unfinished() {
	upload := w.upload("acme", "/models/pending", "old part, ")
	w.change(fact{Request: "acme PUT " + upload + "?part=2", Body: "new part"})
	w.change(fact{Request: "acme POST " + upload + "/complete", Body: `{"path":"/models/pending","size_bytes":18}`})
	w.change(fact{Request: "acme GET /files/models/pending", SHA256: hexSHA256("old part, new part")})

	var area api.Staging
	w.must("acme POST /releases/staging", `{"directory":"/models/staged/"}`).into(w.t, &area)
	w.put("acme /files"+area.Path+"a", "staged")
	w.upload("acme", area.Path+"b", "a staged part")
	w.change(fact{
		Request: "acme POST /releases", Body: `{"directory":"/models/staged/","name":"v1","from":"` + area.Path + `"}`,
	})
	w.change(fact{Request: "acme GET /files/models/staged/a?release=v1", SHA256: hexSHA256("staged")})

	w.change(w.multipart("/site/pending"))
	w.change(fact{Request: "s3 GET /site/pending", SHA256: hexSHA256("a part")})
}

// link exchanges files with the peer, and leaves changes that the peer never gets.
func (w *fixtureWriter) link() {
	peer := w.atPeer("acme")
	peer.must("PUT /files/shared/received", "received")
	w.must("acme PUT /files/shared/sent", "sent")
	w.must("admin POST /cluster/links", fmt.Sprintf(
		`{"name":"dr","tenant":"acme","prefixes":["/shared/"],"mode":"two_way","endpoints":[%q]}`,
		w.peer.Nodes[0].Server()))
	w.until("the link", func() bool {
		return w.send("acme GET /files/shared/received", "").status == 200 &&
			peer.send("GET /files/shared/sent", "").status == 200
	})
	w.peer.Kill()
	w.content("acme GET /files/shared/received", "received")
	w.must("acme DELETE /files/shared/sent", "")
	w.put("acme /files/shared/unsent", "unsent")
	w.expect(fact{Request: "admin GET /cluster/links/dr", JSON: map[string]any{
		"tenant": "acme", "mode": "two_way", "prefixes": []any{"/shared/"},
	}})
}

// afterBackup adds log entries after the last snapshot, and waits until they are archived.
func (w *fixtureWriter) afterBackup() {
	w.unsaved = true
	w.must("acme PUT /encoding", `{"prefix":"/models/coded/","erasure":"4+2","per_host":2}`)
	w.put("acme /files/models/coded/stripes", strings.Repeat("a record of several stripes ", 50_000))
	w.stored("acme", "/models/coded/stripes", `"erasure":"4+2"`)
	var receipt api.Receipt
	repeat := fact{Request: "acme PUT /files/models/once", Body: "once", Send: []string{"Idempotency-Key: once"}}
	w.must(repeat.Request, repeat.Body, repeat.Send...).into(w.t, &receipt)
	repeat.JSON = map[string]any{"version": receipt.Version}
	w.change(repeat)
	w.until("the journal", func() bool {
		var status struct{ Archive api.StatusArchive }
		w.must("admin GET /cluster/status", "").into(w.t, &status)
		return status.Archive.CheckpointIndex > 0 && status.Archive.JournalIndex >= receipt.Version
	})
}

// feeds comes before the other writes, so that the feed of /models/ has changes of many kinds.
func (w *fixtureWriter) feeds() {
	w.must("owner PUT /feeds", `{"prefix":"/models/","keep_seconds":31536000}`)
	var start api.Changes
	w.must("owner GET /changes?prefix=/models/", "").into(w.t, &start)
	w.expect(fact{
		Request:  "owner GET /changes?prefix=/models/&after=" + start.Cursor,
		Contains: []string{`"type":"put","path":"/models/text"`, `"type":"release"`}, NotInBackup: true, Cursor: true,
	})
	w.must("owner PUT /feeds", `{"prefix":"/removed/"}`)
	w.must("owner PUT /files/removed/a", "a")
	w.must("owner DELETE /files/removed/a", "")
	w.must("owner DELETE /feeds?prefix=/removed/", "")
	// Its prefix has no changes, so no request is sent.
	w.must("admin PUT /webhooks", `{"name":"indexer","url":"http://127.0.0.1:9/","prefix":"/quiet/"}`)
	w.expect(fact{Request: "admin GET /webhooks", Contains: []string{`"indexer"`, `"/quiet/"`}, NotInBackup: true})
}
