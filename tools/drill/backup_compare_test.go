//go:build backup

package drill

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	stdmaps "maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/httpapi/api"
)

// transcript has responses as text, by client and request.
type transcript map[string]string

// getter sends a GET, and adds the response to a transcript.
type getter func(path string, headers ...string) rawResponse

// through returns a getter that omits some JSON fields. Only a missing item is an acceptable error.
func (seen transcript) through(name string, c rawClient, omit ...string) getter {
	omitted := regexp.MustCompile(`"(` + strings.Join(omit, "|") + `)":[^,}]*`)
	lines := strings.NewReplacer(`,"`, ",\n\"", "><", ">\n<", c.base, "")
	return func(path string, headers ...string) rawResponse {
		r := c.send("GET "+path, "", headers...)
		text := bytes.NewBufferString(fmt.Sprintln(r.status))
		_ = r.header.WriteSubset(text, map[string]bool{ // a buffer never fails
			"Date": true, "X-Request-Id": true, "X-Amz-Request-Id": true, "Content-Length": true, "Set-Cookie": true,
			"Etag": slices.Contains(omit, "version"), // that of the settings is their version
		})
		switch kind := r.header.Get("Content-Type"); {
		case r.status/100 != 2:
			assert.Equal(c.t, http.StatusNotFound, r.status, "%s %s: %s", name, path, r.body)
		case strings.Contains(kind, "json"), strings.Contains(kind, "xml"):
			text.WriteString(lines.Replace(omitted.ReplaceAllString(r.body, "")))
		default:
			fmt.Fprintf(text, "%d bytes with the SHA-256 %x", len(r.body), sha256.Sum256([]byte(r.body)))
		}
		seen[name+" "+path] = text.String()
		return r
	}
}

// observe reads the settings, and all that the listings of the compared tenants lead to.
func (d *backupDrill) observe() transcript {
	seen := transcript{}
	seen.through("REST", d.rest(""), "version")("/cluster/config")
	seen.through("REST", d.rest(""), "files", "logical_bytes")("/tiers/3/config")
	for tenant := range d.owners {
		rest := seen.through("REST "+tenant, d.rest(tenant), "forecast_full_at", "reserved_bytes", "next_cursor")
		for _, path := range []string{"/quotas", "/principals", "/tokens", "/keys"} {
			rest(path + "?tenant=" + tenant)
		}
		for _, path := range []string{"/versioning", "/lifecycle", "/encoding", "/uploads", "/releases/staging"} {
			rest(path)
		}
		d.observeFiles(rest)
		d.observeReleases(rest, seen.through("hub "+tenant, d.hub(tenant)))
		d.observeBuckets(seen.through("S3 "+tenant, d.objects(tenant)))
	}
	for _, kind := range []string{"REST acme /files/bulk/999?", "S3 default /site/sse-c?", "hub acme /org/llm/"} {
		assert.True(d.t, slices.ContainsFunc(slices.Collect(stdmaps.Keys(seen)), func(request string) bool {
			return strings.HasPrefix(request, kind) && strings.HasPrefix(seen[request], "200")
		}), "the listings do not lead to %s", kind)
	}
	return seen
}

func (d *backupDrill) observeFiles(rest getter) {
	for cursor, more := "", true; more; {
		var page api.VersionListing
		rest("/versions?prefix=/&limit=100"+cursor).into(d.t, &page)
		for _, v := range page.Versions {
			if !v.DeleteMarker && customerKeyFor(v.Path) == nil {
				rest(fmt.Sprint("/files", v.Path, "?version=", v.Version))
			}
			if v.StoredAt != nil && strings.HasPrefix(v.Path, "/history/") {
				rest("/versions?prefix=/history/&at=" + string(*v.StoredAt))
			}
		}
		cursor, more = "&cursor="+url.QueryEscape(page.NextCursor), page.NextCursor != ""
	}
}

func (d *backupDrill) observeReleases(rest, hub getter) {
	var list api.ReleaseList
	rest("/releases?directory=/models/org/llm/").into(d.t, &list)
	hub("/api/models/org/llm/refs")
	refs := []string{"main", "deleted"}
	for _, r := range list.Releases {
		rest("/files?prefix=/models/org/llm/&release=" + r.Name)
		refs = slices.Concat(refs, []string{r.ID, r.Name}, r.Tags, r.Branches)
	}
	for _, ref := range refs {
		var model struct{ Siblings []struct{ Rfilename string } }
		hub("/api/models/org/llm/commits/" + ref)
		hub("/api/models/org/llm/revision/"+ref).into(d.t, &model)
		for _, f := range model.Siblings {
			hub("/org/llm/resolve/" + ref + "/" + f.Rfilename)
		}
	}
}

func (d *backupDrill) observeBuckets(get getter) {
	var all struct {
		Names []string `xml:"Buckets>Bucket>Name"`
	}
	get("/").into(d.t, &all)
	get("/models/large?partNumber=2")
	for _, bucket := range slices.DeleteFunc(all.Names, func(name string) bool { return name == "bulk" }) {
		const queries = "list-type=2 acl cors encryption lifecycle object-lock policy tagging versioning"
		for q := range strings.FieldsSeq(queries) {
			get("/" + bucket + "?" + q)
		}
		var list struct {
			Version []struct {
				Key string
				ID  string `xml:"VersionId"`
			}
		}
		get("/"+bucket+"?versions").into(d.t, &list)
		for _, v := range list.Version {
			path := "/" + bucket + "/" + v.Key + "?versionId=" + v.ID
			get(path, append(customerKeyFor(v.Key), "x-amz-checksum-mode: ENABLED")...)
			get(path + "&tagging")
			get(path + "&acl")
		}
	}
}

// check compares a restored cluster with the lost one, writes to it, and stops it.
func (d *backupDrill) check(want transcript, saved savedBackup) {
	t := d.t
	for tenant := range d.owners {
		assert.Equal(t, 401, d.hub(tenant).send("GET /api/models/org/llm", "").status, "a suspended token")
		assert.Equal(t, 403, d.objects(tenant).send("GET /vault/text", "").status, "a suspended key")
	}
	d.run("access resume --all")
	d.run("lifecycle resume")
	for tenant := range d.owners {
		d.until("the resumed credentials of "+tenant, func() bool {
			return d.objects(tenant).send("GET /", "").status == 200 &&
				d.hub(tenant).send("GET /api/models/org/llm", "").status != 401
		})
	}
	got, bulkEqual := d.observe(), true
	for _, request := range slices.Sorted(stdmaps.Keys(want)) { // additional items show in the listings
		if strings.Contains(request, "/files/bulk/") { // one difference stands for all
			bulkEqual = bulkEqual && d.isRestored(request, want[request], got[request])
		} else {
			d.isRestored(request, want[request], got[request])
		}
	}
	weights := d.hub("default").must("GET /org/llm/resolve/"+d.commit+"/model.safetensors", "")
	assert.True(t, weights.body == modelWeights("default", "v1"), "the weights of the commit %s", d.commit)
	d.checkLoad(saved)
	d.checkWrites()
	assert.Contains(t, d.rest("").must("POST /quotas/verify", "").body, `"ok":true`)
	assert.NoError(t, d.c.Stop())
	for _, n := range d.c.Nodes {
		out, err := runVerb(t, "fsck", "--data-dir", n.Dir())
		assert.NoError(t, err, out)
	}
}

var (
	// dateOfName matches Last-Modified in a header, or in a listing of S3.
	dateOfName = regexp.MustCompile(`(?:Last-Modified: |<LastModified>)([^\r<]+)`)
	writtenAt  = regexp.MustCompile(`X-Storage-Written-At: ([^\r]+)\r\n`)
)

// isRestored asserts that a response of the restored cluster equals that of the lost one, except for the dates of
// names. A restore gives a name other content, and so a new date (decision 121). The time of the write must be kept.
func (d *backupDrill) isRestored(request, want, got string) bool {
	t := d.t
	undated := func(text string) string {
		return dateOfName.ReplaceAllString(writtenAt.ReplaceAllString(text, ""), "date")
	}
	if !assert.Equal(t, undated(want), undated(got), request) {
		return false
	}
	before, after := datesIn(t, dateOfName, want), datesIn(t, dateOfName, got)
	for i := range before {
		// An old version keeps its date, but not the two seconds by which quick changes may have advanced it.
		kept := !after[i].After(before[i]) && before[i].Sub(after[i]) <= 2*time.Second
		isNew := !after[i].Before(d.lostAt.Truncate(time.Second))
		if !assert.True(t, kept || isNew, "%s had the date %v, and now has %v", request, before[i], after[i]) {
			return false
		}
	}
	if !strings.HasPrefix(request, "REST") || len(before) == 0 {
		return true
	}
	// REST sends the time of the write wherever Last-Modified can differ from it.
	return assert.Equal(t, append(datesIn(t, writtenAt, want), before...)[0],
		append(datesIn(t, writtenAt, got), after...)[0], "the time of the write: %s", request)
}

// datesIn returns the dates that the first group of a pattern matches.
func datesIn(t *testing.T, pattern *regexp.Regexp, text string) (dates []time.Time) {
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		date, err := http.ParseTime(match[1])
		if err != nil {
			date, err = time.Parse(time.RFC3339, match[1])
		}
		assert.NoError(t, err)
		dates = append(dates, date)
	}
	return dates
}

func (d *backupDrill) checkLoad(saved savedBackup) {
	rest, numbers := d.rest("load"), make([]int64, loadSlots)
	for i := range numbers {
		rest.must(fmt.Sprint("GET /files/models/", i), "").into(d.t, &numbers[i])
	}
	newest := slices.Max(numbers)
	for n := newest; n > max(newest-loadSlots, 0); n-- {
		assert.Equal(d.t, n, numbers[n%loadSlots], "%v is not one point in time", numbers)
	}
	assert.GreaterOrEqual(d.t, newest, saved.first, "a write before the backup is missing")
	assert.LessOrEqual(d.t, newest, saved.last, "a write after the snapshot was saved")
	assert.Equal(d.t, saved.tier3, rest.send("GET /files/cache/rebuildable", "").body == plainMarker, "tier 3")
}

func (d *backupDrill) checkWrites() {
	t, rest := d.t, d.rest("default")
	for _, path := range []string{"/history/a", "/history/deleted", "/locked/a"} {
		var before, after api.VersionListing
		var added api.Receipt
		rest.must("GET /versions?path="+path, "").into(t, &before)
		rest.must("PUT /files"+path, "new").into(t, &added)
		rest.must("GET /versions?path="+path, "").into(t, &after)
		assert.Equal(t, "new", d.objects("default").must("GET "+path, "").body)
		assert.Len(t, after.Versions, len(before.Versions)+1, path)
		for _, old := range before.Versions {
			assert.Greater(t, added.Version, old.Version, path)
			r := rest.send(fmt.Sprint("DELETE /files", path, "?version=", old.Version), "")
			assert.Equal(t, path != "/locked/a", r.status == 204, "deleting a version of %s: %s", path, r.body)
		}
	}
	rest.must("PUT /files/vault/new", secretMarker)
	rest.must("DELETE /files/models/large", "") // fsck reads its copy
	rest.must("PUT /files/models/org/llm/model.safetensors", modelWeights("default", "v4"))
	rest.must("POST /releases", `{"directory":"/models/org/llm/","name":"v4","if_current":"v2"}`)
}
