//go:build backup

package drill

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"tiercel/httpapi/api"
)

// backupLargeBytes is the size of the one large file. It fills several packs, and needs a manifest.
const backupLargeBytes = 6 * 5 << 20

func modelWeights(tenant, release string) string { return strings.Repeat(tenant+release, 50_000) }

// fill gives two tenants the same paths with different content.
func (d *backupDrill) fill() {
	d.rest("").must("PUT /cluster/config", `{"scrub_bytes_per_second":4194304,"rebalance":{"automatic":false}}`,
		"If-Match: *")
	d.rest("").must("PUT /tiers/3/config", `{"prefixes":["/cache/","/scratch/"]}`)
	d.rest("load").must("PUT /files/cache/rebuildable", plainMarker)
	for _, tenant := range []string{"acme", "default"} {
		var owner api.Credential
		rest := d.rest(tenant)
		rest.must("PUT /principals/owner", `{"role":"admin"}`)
		rest.must("POST /tokens", `{"name":"owner","principal":"owner"}`).into(d.t, &owner)
		rest.must("POST /keys", `{"name":"owner","principal":"owner"}`).into(d.t, &owner)
		rest.must("POST /tokens",
			`{"name":"loader","grants":[{"prefix":"/models/","actions":["read"]}],"expires_in_seconds":86400}`)
		d.owners[tenant] = owner
		d.rest("").must("POST /quotas", `{"tenant":"`+tenant+`","limit_bytes":10000000000,"limit_files":100000}`)
		d.fillFiles(tenant)
		d.fillVersions(tenant)
		d.fillReleases(tenant)
		d.fillBuckets(tenant)
	}
	// A restore installs a full batch of these before it reads the large file.
	var batch strings.Builder
	for i := range 1050 {
		fmt.Fprintf(&batch, `{"path":"/bulk/%d","data_base64":"%08d","tier":1}`+"\n", i, i)
	}
	d.rest("acme").must("POST /batch", batch.String(), "Content-Type: application/x-ndjson")
	d.objects("default").must("PUT /site/kms", secretMarker, "x-amz-server-side-encryption: aws:kms",
		"x-amz-server-side-encryption-aws-kms-key-id: lab")
	d.putLargeFile()

	d.run("keyring rotate keyring")
	for _, n := range d.c.Nodes {
		n.Hangup()
	}
	d.until("content under the rotated key", func() bool {
		var status struct{ Encryption api.KeyAccount }
		d.rest("default").must("PUT /files/vault/rotated", secretMarker)
		d.rest("").must("GET /cluster/status", "").into(d.t, &status)
		return slices.ContainsFunc(status.Encryption.Keys,
			func(k api.KeyVersion) bool { return k.Version == 2 && k.ContentBytes > 0 })
	})
}

func (d *backupDrill) fillFiles(tenant string) {
	rest := d.rest(tenant)
	rest.must("PUT /encoding", `{"prefix":"/models/","erasure":"4+2"}`)
	rest.must("PUT /encoding", `{"prefix":"/datasets/","compress":true}`)
	rest.must("PUT /encoding", `{"prefix":"/vault/","compress":true,"encrypt":true}`)
	rest.must("PUT /lifecycle", `{"prefix":"/datasets/","expire_after_seconds":86400}`)
	for dir, marker := range map[string]string{"datasets": plainMarker, "vectors": plainMarker, "vault": secretMarker} {
		rest.must("PUT /files/"+dir+"/empty", "")
		rest.must("PUT /files/"+dir+"/text", strings.Repeat(marker+tenant, 2000), "Content-Type: text/plain",
			"X-Meta-Run: 7", "Cache-Control: max-age=60")
		rest.must("POST /copy", fmt.Sprintf(`{"from":"/%s/text","to":"/%[1]s/copy"}`, dir))
	}
	rest.must("POST /move", `{"from":"/vault/copy","to":"/vault/größer als"}`)
	rest.must("POST /retier", `{"path":"/vectors/copy","tier":1}`)
}

func (d *backupDrill) fillVersions(tenant string) {
	rest := d.rest(tenant)
	for _, dir := range []string{"/history/", "/suspended/"} {
		var first api.Receipt
		rest.must("PUT /files"+dir+"a", "the null version of "+tenant)
		rest.must("PUT /versioning", `{"prefix":"`+dir+`","state":"enabled","keep_seconds":2592000}`)
		rest.must("PUT /files"+dir+"a", "first").into(d.t, &first)
		rest.must("DELETE /files"+dir+"a", "")
		rest.must("PUT /files"+dir+"a", "second")
		rest.must("POST /rollback", fmt.Sprintf(`{"steps":[{"path":"%sa","version":%d}]}`, dir, first.Version))
		rest.must("PUT /files"+dir+"deleted", tenant)
		rest.must("DELETE /files"+dir+"deleted", "")
	}
	rest.must("PUT /versioning", `{"prefix":"/suspended/","state":"suspended"}`)
	rest.must("PUT /files/suspended/a", "a current null version")

	d.objects(tenant).must("PUT /locked", "")
	d.run("lock enable /locked --mode governance --for 1d --tenant " + tenant)
	d.objects(tenant).must("PUT /locked/a", "retained by "+tenant, "x-amz-object-lock-mode: COMPLIANCE",
		"x-amz-object-lock-retain-until-date: 2099-01-01T00:00:00Z")
	rest.must("PUT /files/locked/a", "held by "+tenant)
	rest.must("PUT /lock", `{"path":"/locked/a","legal_hold":true}`)
}

func (d *backupDrill) fillReleases(tenant string) {
	const of = `{"directory":"/models/org/llm/","name":`
	rest := d.rest(tenant)
	rest.must("PUT /files/models/org/llm/config.json", `{"shared":true}`)
	rest.must("PUT /files/models/org/llm/empty", "")
	for _, name := range []string{"v1", "deleted", "v2", "v3"} {
		var r api.Release
		rest.must("PUT /files/models/org/llm/model.safetensors", modelWeights(tenant, name))
		rest.must("POST /releases", fmt.Sprintf(of+`%q,"message":"Train %[1]s"}`, name)).into(d.t, &r)
		if name == "v1" && tenant == "default" {
			d.commit = r.ID
		}
	}
	rest.must("POST /releases/tags", of+`"v1","tag":"best"}`)
	rest.must("POST /releases/keep", of+`"v1","keep":true}`)
	rest.must("POST /releases/branches", of+`"v3","branch":"dev"}`)
	rest.must("POST /releases/activate", of+`"v2"}`)
	rest.must("DELETE /releases?directory=/models/org/llm/&name=deleted", "")
	rest.must("PUT /lifecycle", `{"prefix":"/models/org/llm/","keep_releases":10}`)
}

func (d *backupDrill) fillBuckets(tenant string) {
	const tags = `<Tagging><TagSet><Tag><Key>team</Key><Value>vision</Value></Tag></TagSet></Tagging>`
	objects := d.objects(tenant)
	objects.must("PUT /unused", "")
	objects.must("PUT /site", "")
	objects.must("PUT /site?tagging", tags)
	objects.must("PUT /site?policy", `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::site/public/*"}]}`)
	objects.must("PUT /site?cors", `<CORSConfiguration><CORSRule><AllowedOrigin>https://example.com</AllowedOrigin>
		<AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>`)
	objects.must("PUT /site?lifecycle", `<LifecycleConfiguration><Rule><ID>logs</ID><Status>Enabled</Status>
		<Filter><Prefix>logs/</Prefix></Filter><Expiration><Days>7</Days></Expiration></Rule></LifecycleConfiguration>`)
	objects.must("PUT /site/page", tenant, "x-amz-acl: public-read", "x-amz-tagging: a=b", "x-amz-meta-run: 7")
	objects.must("PUT /site/copy", "", "x-amz-copy-source: site/page")
	objects.must("PUT /site/folder/", "")
	objects.must("PUT /site/sse-s3", secretMarker+tenant, "x-amz-server-side-encryption: AES256")
	objects.must("PUT /site/sse-c", secretMarker+tenant, customerKeyFor("sse-c")...)
	objects.must("PUT /history/a?tagging", tags) // the version keeps its id
}

func (d *backupDrill) putLargeFile() {
	var upload struct {
		ID string `xml:"UploadId"`
	}
	objects, rest, parts := d.objects("default"), d.rest("default"), ""
	objects.must("POST /models/large?uploads", "").into(d.t, &upload)
	path := "/models/large?uploadId=" + url.QueryEscape(upload.ID)
	for n := 1; n <= 6; n++ {
		r := objects.must(fmt.Sprint("PUT ", path, "&partNumber=", n), string(random(backupLargeBytes/6)))
		parts += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", n, r.header.Get("ETag"))
	}
	objects.must("POST "+path, "<CompleteMultipartUpload>"+parts+"</CompleteMultipartUpload>")
	d.until("erasure coding", func() bool {
		return strings.Contains(rest.send("GET /files/models/large?receipt", "").body, `"4+2"`)
	})
	rest.must("POST /copy", `{"from":"/models/large","to":"/models/large-copy"}`)
}
