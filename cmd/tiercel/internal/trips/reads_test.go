package trips

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi"
	"tiercel/internal/data/edge"
	"tiercel/internal/env"
)

const hubURL = "http://" + restHost + "/hub"

// anyToken accepts every token. With it, requests are also checked against the bucket policies.
type anyToken struct{}

func (anyToken) Identify(string, time.Time) (*model.Principal, error) {
	return &model.Principal{Name: "owner", Role: model.RoleAdmin, Tenant: model.DefaultTenant}, nil
}

// budgetByRole is budget with another limit for the node without a catalog.
func (c *cluster) budgetByRole(name string, voter, nonVoter int, op operation) {
	c.t.Helper()
	c.budgetAt(c.master, name, voter, op)
	c.budgetAt(c.follower, name, voter, op)
	c.budgetAt(c.nonVoter, name, nonVoter, op)
}

func TestBudget_HEADAndLIST(t *testing.T) {
	authenticates := func(cfg *httpapi.Config) { cfg.Tokens = anyToken{} }
	withCluster(t, options{server: authenticates}, func(c *cluster) {
		token := []string{"Authorization", "Bearer token"}
		c.master.s3("PUT", "/models", nil)
		c.master.s3("PUT", "/models/a", content(1, 4096))
		for _, r := range []struct {
			name string
			send func(*node)
		}{
			{"REST HEAD", func(n *node) { n.rest("HEAD", "/files/models/a", nil, token...) }},
			{"REST LIST", func(n *node) { n.rest("GET", "/files?prefix=/models/", nil, token...) }},
			{"S3 HEAD", func(n *node) { n.s3("HEAD", "/models/a", nil) }},
			{"S3 LIST", func(n *node) { n.s3("GET", "/models?list-type=2", nil) }},
		} {
			c.budget(r.name, 1, func(entry *node) func() {
				time.Sleep(3 * time.Second)
				r.send(entry)
				return func() { r.send(entry) }
			})
			// The bucket's policy decides whether the file may be looked up, so the two lookups are serial.
			c.budgetByRole(r.name+", bucket not cached", 1, 2, func(entry *node) func() {
				time.Sleep(3 * time.Second)
				return func() { r.send(entry) }
			})
		}
	})
}

// A lookup must not wait for the poll of another request.
func TestBudget_HEADAmongOthersAtADistance(t *testing.T) {
	withCluster(t, options{roundTrip: 200 * time.Millisecond}, func(c *cluster) {
		c.master.rest("PUT", "/files/models/a", content(1, 4096))
		for _, entry := range c.entries() {
			head := func() { entry.rest("HEAD", "/files/models/a", nil) }
			head()
			head() // the node knows the voters, how far they are, and whether it has a catalog
			var clients sync.WaitGroup
			for range 20 {
				clients.Go(func() {
					began := time.Now()
					head()
					assert.Less(t, time.Since(began), c.roundTrip*5/4, entry.role)
				})
				time.Sleep(c.roundTrip / 20)
			}
			clients.Wait()
		}
	})
}

// pushModel commits files to the repository a/bert, and returns the id of the commit.
func (n *node) pushModel(files map[string][]byte) string {
	n.succeed(n.request("POST", hubURL+"/api/repos/create", []byte(`{"organization":"a","name":"bert"}`),
		"Content-Type", "application/json"))
	lines := `{"key":"header","value":{"summary":"push"}}` + "\n"
	for path, body := range files {
		lines += fmt.Sprintf(`{"key":"file","value":{"path":%q,"encoding":"base64","content":%q}}`+"\n",
			path, base64.StdEncoding.EncodeToString(body))
	}
	var commit struct{ CommitOid string }
	r := n.succeed(n.request("POST", hubURL+"/api/models/a/bert/commit/main", []byte(lines),
		"Content-Type", "application/x-ndjson"))
	require.NoError(n.t, json.Unmarshal(r.body, &commit))
	return commit.CommitOid
}

// bertFiles has the names of a small model in three shards, and the sizes of those.
func bertFiles() map[string][]byte {
	return map[string][]byte{
		"config.json":                      []byte(`{"model_type":"bert"}`),
		"model.safetensors.index.json":     []byte(`{"weight_map":{}}`),
		"model-00001-of-00003.safetensors": content(1, 49296),
		"model-00002-of-00003.safetensors": content(2, 21128),
		"model-00003-of-00003.safetensors": content(3, 8168),
	}
}

// fromPretrained sends the requests of AutoModel.from_pretrained with an empty cache, as they were recorded from
// transformers 5.17 and huggingface_hub 1.32. Three of its HEADs are redirected, so 15 requests follow each other.
func (n *node) fromPretrained(id string, files map[string][]byte) {
	jar, _ := cookiejar.New(nil)
	client := *n
	client.http = &http.Client{Transport: n.http.Transport, Jar: jar}
	agent := "unknown/None; hf_hub/1.32.0; python/3.12.15; torch/2.13.0; transformers/5.17.0; session_id/ff87"
	send := func(method, path string, status int) []byte {
		r := client.send(client.request(method, hubURL+path, nil, "User-Agent", agent))
		assert.Equal(n.t, status, r.status, "%s %s at the %s", method, path, n.role)
		return r.body
	}
	head := func(revision, name string, status int) { send("HEAD", "/a/bert/resolve/"+revision+"/"+name, status) }
	get := func(name string) {
		assert.Equal(n.t, files[name], send("GET", "/a/bert/resolve/"+id+"/"+name, http.StatusOK))
	}
	head("main", "config.json", http.StatusOK)
	get("config.json")
	head("main", "adapter_config.json", http.StatusNotFound)
	head("main", "config.json", http.StatusOK)
	head("main", "adapter_config.json", http.StatusNotFound)
	agent += "; file_type/model; framework/pytorch; from_auto_class/False"
	head("main", "model.safetensors", http.StatusNotFound)
	head("main", "model.safetensors.index.json", http.StatusOK)
	get("model.safetensors.index.json")
	send("GET", "/api/models/a/bert/revision/main", http.StatusOK)
	send("GET", "/api/models/a/bert/tree/"+id+"?recursive=true&expand=false", http.StatusOK)
	const shards, workers = 3, 8
	env.Each(env.Live{}, shards, workers, func(i int) {
		name := fmt.Sprintf("model-%05d-of-00003.safetensors", i+1)
		head(id, name, http.StatusOK)
		get(name)
	})
}

func TestBudget_FromPretrained(t *testing.T) {
	noCache := func(cfg *edge.Config) { cfg.Reads.CacheBytes = 0 }
	withCluster(t, options{edge: noCache}, func(c *cluster) {
		files := bertFiles()
		id := c.master.pushModel(files)
		c.budget("from_pretrained of 5 files", 20, func(entry *node) func() {
			return func() { entry.fromPretrained(id, files) }
		})
	})
}

// The node without a catalog guesses that main is unchanged. A wrong guess must cost only time.
func TestHub_ANodeWithoutACatalogServesTheNewReleaseAtOnce(t *testing.T) {
	withCluster(t, options{}, func(c *cluster) {
		c.master.pushModel(map[string][]byte{"old": []byte("1"), "both": []byte("old")})
		get := func(name string) response {
			return c.nonVoter.send(c.nonVoter.request("GET", hubURL+"/a/bert/resolve/main/"+name, nil))
		}
		commit := func(lines ...string) {
			get("both")
			get("both") // it has a guess now
			body := `{"key":"header","value":{"summary":"change"}}` + "\n" + strings.Join(lines, "\n")
			c.follower.succeed(c.follower.request("POST", hubURL+"/api/models/a/bert/commit/main", []byte(body),
				"Content-Type", "application/x-ndjson"))
		}
		commit(`{"key":"file","value":{"path":"both","encoding":"base64","content":"bmV3"}}`)
		assert.Equal(t, "new", string(get("both").body))
		commit(`{"key":"file","value":{"path":"added","encoding":"base64","content":"bmV3"}}`)
		assert.Equal(t, "new", string(get("added").body))
		commit(`{"key":"deletedFile","value":{"path":"old"}}`)
		assert.Equal(t, http.StatusNotFound, get("old").status)
	})
}

func TestBudget_PathsInfo(t *testing.T) {
	withCluster(t, options{}, func(c *cluster) {
		// Each directory has a sibling that sorts before its files, so it needs a second lookup.
		files := map[string][]byte{}
		var paths []string
		var want []struct{ Type, Path string }
		for i := range 50 {
			dir := fmt.Sprint("d/", i)
			files[dir+".txt"] = []byte("text")
			files[dir+"/f"] = []byte("text")
			paths = append(paths, dir+".txt", dir, dir+"/f", dir+".none")
			want = append(want, []struct{ Type, Path string }{
				{"file", dir + ".txt"}, {"directory", dir}, {"file", dir + "/f"},
			}...)
		}
		c.master.pushModel(files)
		body, _ := json.Marshal(map[string]any{"paths": paths})
		c.budget("paths-info of 200 paths", 5, func(entry *node) func() {
			return func() {
				r := entry.succeed(entry.request("POST", hubURL+"/api/models/a/bert/paths-info/main", body,
					"Content-Type", "application/json"))
				var got []struct{ Type, Path string }
				require.NoError(t, json.Unmarshal(r.body, &got))
				assert.Equal(t, want, got)
			}
		})
	})
}

func TestBudget_DeleteObjectsWithAtSigns(t *testing.T) {
	withCluster(t, options{}, func(c *cluster) {
		const keys = 200
		c.master.s3("PUT", "/models", nil)
		key := func(i int) string { return fmt.Sprintf("x/ann@%d.example/f", i) }
		body := "<Delete>"
		for i := range keys {
			body += "<Object><Key>" + key(i) + "</Key></Object>"
		}
		body += "</Delete>"
		c.budget("DeleteObjects of 200 keys with @", 12, func(entry *node) func() {
			for _, i := range []int{0, keys - 1} {
				c.master.rest("PUT", "/files/models/"+key(i), content(1, 10))
			}
			return func() {
				r := entry.s3("POST", "/models?delete", []byte(body), "Content-MD5", md5Of(body))
				assert.Equal(t, keys, strings.Count(string(r.body), "<Deleted>"))
			}
		})
		assert.Contains(t, string(c.master.s3("GET", "/models?list-type=2", nil).body), "<KeyCount>0<")
	})
}

func md5Of(text string) string {
	sum := md5.Sum([]byte(text))
	return base64.StdEncoding.EncodeToString(sum[:])
}
