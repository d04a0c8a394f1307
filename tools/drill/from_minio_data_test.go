//go:build backup

package drill

import (
	"crypto/sha256"
	"encoding/xml"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func versioningOf(status string) string {
	return "<VersioningConfiguration><Status>" + status + "</Status></VersioningConfiguration>"
}

func lifecycleOf(rule string) string {
	return "<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status>" + rule +
		"</Rule></LifecycleConfiguration>"
}

func tagOf(value string) string {
	return "<Tagging><TagSet><Tag><Key>team</Key><Value>" + value + "</Value></Tag></TagSet></Tagging>"
}

func inDays(days int) string { return time.Now().UTC().AddDate(0, 0, days).Format(time.RFC3339) }

// fill stores four buckets in MinIO: a public one, one with the name of a tier 3 path, one with versions, and one with
// object lock.
func (m *migration) fill() {
	old, large := m.old, string(random(20<<20))
	for _, bucket := range []string{"photos", "thumbnails", "docs"} {
		old.must("PUT /"+bucket, "")
	}
	old.must("PUT /photos?tagging", tagOf("web"))
	for _, key := range []string{
		"public/logo", "plain", "damaged", "replaced", "removed", "retagged", "relabeled", "a b+c%d&e",
		"caf\u00e9", "cafe\u0301", "a-b", "a/b",
	} {
		old.must("PUT /photos/"+escapeKey(key), "first", "Content-Type: text/plain", "x-amz-meta-camera: a")
	}
	old.must("PUT /photos/large", large)
	old.must("PUT /photos/empty/", "")
	old.must("PUT /photos/encrypted", "secret", "x-amz-server-side-encryption: AES256")
	old.must("PUT /photos/headers", "text", "Cache-Control: max-age=60", "Expires: Tue, 01 Jan 2030 00:00:00 GMT",
		"Content-Language: de", "x-amz-tagging: team=a")
	old.must("PUT /thumbnails/plain", "small")
	old.must("PUT /thumbnails/reduced", "small", "x-amz-storage-class: REDUCED_REDUNDANCY")
	for i := range 1010 { // more than a page of a listing
		old.must(fmt.Sprint("PUT /thumbnails/many/", i), "x")
	}

	old.must("PUT /docs/report", "the null version")
	old.must("PUT /docs?versioning", versioningOf("Enabled"))
	old.must("PUT /docs?lifecycle", lifecycleOf("<Filter><Prefix>trimmed/</Prefix></Filter>"+
		"<NoncurrentVersionExpiration><NewerNoncurrentVersions>2</NewerNoncurrentVersions>"+
		"</NoncurrentVersionExpiration>"))
	old.must("PUT /docs/report", large, "x-amz-tagging: team=old")
	old.must("DELETE /docs/report", "")
	old.must("PUT /docs/report", "after a marker")
	old.must("PUT /docs/deleted", "hidden")
	old.must("DELETE /docs/deleted", "")
	old.must("PUT /docs/thinned", "1")
	old.must("PUT /docs/thinned", "2")

	old.must("PUT /audit", "", "x-amz-bucket-object-lock-enabled: true")
	old.must("PUT /audit/unlocked", "free")
	old.must("PUT /audit/held", "held", "x-amz-object-lock-legal-hold: ON")
	old.must("PUT /audit/released", "held", "x-amz-object-lock-legal-hold: ON")
	old.must("PUT /audit/held-later", "free")
	old.must("PUT /audit/compliance", "old", "x-amz-object-lock-mode: COMPLIANCE",
		"x-amz-object-lock-retain-until-date: "+inDays(400))
	old.must("PUT /audit?object-lock", `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>
		<DefaultRetention><Mode>GOVERNANCE</Mode><Days>30</Days></DefaultRetention></Rule></ObjectLockConfiguration>`)
	old.must("PUT /audit/compliance", "new")
	old.must("PUT /audit/extended", "log")
}

// fillUsers needs the alias of the guide's first step.
func (m *migration) fillUsers() {
	_, err := m.shell(fmt.Sprintf(`mc anonymous set download old/photos/public
mc admin user add old '%s' '%s'
mc admin user svcacct add old '%[1]s' --access-key '%[3]s' --secret-key '%[4]s'`,
		webKey.AccessKey, webKey.SecretKey, backupKey.AccessKey, backupKey.SecretKey))
	require.NoError(m.t, err)
}

// changeMinIO makes each kind of change between the verification and the cutover.
func (m *migration) changeMinIO() {
	old := m.old
	old.must("PUT /photos/added", "new")
	old.must("PUT /photos/replaced", "other", "Content-Type: text/plain", "x-amz-meta-camera: a") // of the same size
	old.must("DELETE /photos/removed", "")
	old.must("PUT /photos/retagged?tagging", tagOf("b"))
	old.must("PUT /photos/large?tagging", tagOf("c"))
	old.must("PUT /photos/relabeled", "", "x-amz-copy-source: /photos/relabeled", "x-amz-metadata-directive: REPLACE",
		"Content-Type: text/plain", "x-amz-meta-camera: b")

	for _, v := range listHistory(old, "docs") {
		if (v.Key == "thinned" && !v.IsLatest) || (v.Key == "deleted" && v.IsLatest) {
			old.must("DELETE /docs/"+v.Key+"?versionId="+v.VersionID, "")
		}
	}
	old.must("PUT /docs?versioning", versioningOf("Suspended"))
	old.must("PUT /docs/report", "a new null version")

	old.must("PUT /audit/released?legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>")
	old.must("PUT /audit/held-later?legal-hold", "<LegalHold><Status>ON</Status></LegalHold>")
	old.must("PUT /audit/extended?retention",
		"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>"+inDays(90)+"</RetainUntilDate></Retention>")
	old.must("DELETE /audit/compliance", "")
	old.must("PUT /audit/compliance", "newest")
}

func escapeKey(key string) string {
	return strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(key))
}

type listedVersion struct {
	XMLName   xml.Name
	Key       string
	VersionID string `xml:"VersionId"`
	IsLatest  bool
}

// listHistory returns the versions and delete markers of a bucket, the newest of each key first.
func listHistory(c rawClient, bucket string) (all []listedVersion) {
	for after := ""; ; {
		var page struct {
			IsTruncated   bool
			NextKeyMarker string
			NextVersion   string          `xml:"NextVersionIdMarker"`
			Others        []listedVersion `xml:",any"`
		}
		c.must("GET /"+bucket+"?versions"+after, "").into(c.t, &page)
		for _, v := range page.Others {
			if v.Key != "" {
				all = append(all, v)
			}
		}
		if !page.IsTruncated {
			return all
		}
		after = "&key-marker=" + url.QueryEscape(page.NextKeyMarker) + "&version-id-marker=" + page.NextVersion
	}
}

// describeHistory returns all that a client can see of each version, by key.
func describeHistory(c rawClient, bucket string) map[string][]string {
	seen := map[string][]string{}
	for _, v := range listHistory(c, bucket) {
		text := v.XMLName.Local
		if target := "GET /" + bucket + "/" + escapeKey(v.Key) + "?versionId=" + v.VersionID; text == "Version" {
			r := c.must(target, "")
			text = fmt.Sprintf("%.6x", sha256.Sum256([]byte(r.body)))
			if strings.HasSuffix(v.Key, "/") {
				r.header.Del("Content-Type") // Tiercel has its own for directory markers
			}
			for _, name := range []string{
				"Content-Type", "Content-Language", "Cache-Control", "Expires", "x-amz-meta-camera",
				"x-amz-server-side-encryption", "x-amz-object-lock-mode",
			} {
				text += " " + r.header.Get(name)
			}
			var tags struct {
				Values []string `xml:"TagSet>Tag>Value"`
			}
			c.must(target+"&tagging", "").into(c.t, &tags)
			until, _ := time.Parse(time.RFC3339, r.header.Get("x-amz-object-lock-retain-until-date"))
			text += fmt.Sprint(tags, until.Unix(), r.header.Get("x-amz-object-lock-legal-hold") == "ON")
		}
		seen[v.Key] = append(seen[v.Key], text)
	}
	return seen
}

// compare does not rely on the verification of the guide.
func (m *migration) compare(bucket string) {
	want := describeHistory(m.old, bucket)
	assert.NotEmpty(m.t, want)
	assert.Equal(m.t, want, describeHistory(m.new, bucket), bucket)
}
