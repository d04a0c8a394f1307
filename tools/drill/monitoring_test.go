//go:build monitoring

package drill

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"tiercel/tools/procs"
)

func repositoryFile(t *testing.T, name string) string {
	text, err := os.ReadFile("../../" + name)
	require.NoError(t, err)
	return string(text)
}

// scraper is a real Prometheus.
type scraper struct {
	t            *testing.T
	address, log string
}

// startPrometheus uses the configuration of the guide, and the alert rules without their waits.
func startPrometheus(t *testing.T, c *procs.Cluster) *scraper {
	dir := t.TempDir()
	guide := repositoryFile(t, "docs/operations/monitor.md")
	config := regexp.MustCompile("(?s)```yaml\n(rule_files.*?)```").FindStringSubmatch(guide)[1]
	for i, n := range c.Nodes {
		config = strings.Replace(config, fmt.Sprintf("10.0.0.%d:8880", i+1), n.HTTP, 1)
	}
	config = strings.NewReplacer("15s", "1s", "ca.crt", c.Access().CAFile).Replace(config)
	rules := regexp.MustCompile(`(?m)^ +for: .*`).
		ReplaceAllString(repositoryFile(t, "deploy/monitoring/alerts.yaml"), "")
	for name, text := range map[string]string{
		"prometheus.yml": config + "global: {evaluation_interval: 500ms}\n",
		"alerts.yaml":    rules, "tiercel.token": tokenOf(t, c, "prometheus", "read-only", ""),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	ports, err := procs.FreePorts(1)
	require.NoError(t, err)
	p := &scraper{t, fmt.Sprint("127.0.0.1:", ports[0]), filepath.Join(dir, "log")}
	log, err := os.Create(p.log)
	require.NoError(t, err)
	defer log.Close()
	cmd := exec.Command("prometheus", "--config.file", filepath.Join(dir, "prometheus.yml"),
		"--storage.tsdb.path", filepath.Join(dir, "data"), "--web.listen-address", p.address)
	cmd.Stderr = log
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	return p
}

// numbers returns how many series of a query have a number as their value.
func (p *scraper) numbers(query string) (n int, err error) {
	response, err := http.PostForm("http://"+p.address+"/api/v1/query", url.Values{"query": {query}})
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	var answer struct {
		Error string
		Data  struct{ Result []struct{ Value [2]any } }
	}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
		return 0, err
	}
	require.Empty(p.t, answer.Error, query)
	for _, series := range answer.Data.Result {
		if value, _ := strconv.ParseFloat(series.Value[1].(string), 64); !math.IsNaN(value) {
			n++
		}
	}
	return n, nil
}

// await waits until each query has had a result.
func (p *scraper) await(queries ...string) {
	p.t.Helper()
	for _, query := range queries {
		if !procs.Until(procs.Timeout, func() bool { n, _ := p.numbers(query); return n > 0 }) {
			log, _ := os.ReadFile(p.log)
			p.t.Fatalf("no result: %s\n%s", query, log)
		}
	}
}

// accepts requires that each query can be evaluated.
func (p *scraper) accepts(queries []string) {
	for _, query := range queries {
		_, err := p.numbers(query)
		require.NoError(p.t, err)
	}
}

func firing(alert string) string {
	return `ALERTS{alertstate="firing",alertname=~"Tiercel(` + alert + `)"}`
}

func panelQueries(t *testing.T) (queries []string) {
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	require.NoError(t, json.Unmarshal([]byte(repositoryFile(t, "deploy/monitoring/grafana.json")), &dashboard))
	variables := strings.NewReplacer("$job", "tiercel", "$__rate_interval", "10m")
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, variables.Replace(target.Expr))
		}
	}
	require.NotEmpty(t, queries)
	return queries
}

// alertQueries also requires that each alert has a test and a summary, and names commands that exist.
func alertQueries(t *testing.T, n *procs.Node) (queries []string) {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr string
				Annotations struct{ Summary, Description string }
			}
		}
	}
	tests := repositoryFile(t, "deploy/monitoring/alerts_test.yaml")
	require.NoError(t, yaml.Unmarshal([]byte(repositoryFile(t, "deploy/monitoring/alerts.yaml")), &file))
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			queries = append(queries, rule.Expr)
			require.True(t, strings.Contains(tests, `"`+rule.Alert+`"`), "no test fires %s", rule.Alert)
			require.NotEmpty(t, rule.Annotations.Summary, rule.Alert)
			commands := regexp.MustCompile(`'tiercel((?: [a-z][a-z-]*)+)`).
				FindAllStringSubmatch(rule.Annotations.Description, -1)
			require.NotEmpty(t, commands, "%s does not say what to type", rule.Alert)
			for _, command := range commands {
				require.Contains(t, tiercel(t, n, strings.Fields(command[1]+" --help")...), "tiercel"+command[1])
			}
		}
	}
	return queries
}

func TestMonitoring_PanelsAndAlertsFollowAClusterThatIsHurt(t *testing.T) {
	c := cluster(t, 3, "--master-heartbeat-interval", "400ms")
	p := startPrometheus(t, c)
	panels, alerts := panelQueries(t), alertQueries(t, c.Nodes[0])
	all := slices.Concat(panels, alerts)
	require.NoError(t, c.Do(c.Nodes[0], "POST", "/quotas", nil, `{"tenant":"acme","limit_bytes":1000}`, nil))
	require.NoError(t, c.Do(c.Nodes[0], "PUT", "/files/a", http.Header{"X-Tenant-Id": {"acme"}},
		strings.Repeat("a", 950), nil))
	require.Error(t, c.Do(c.Nodes[0], "GET", "/files/missing", nil, "", nil))
	p.await("sum(up) == 3")
	load := procs.StartLoad(c, 1, 1)
	// This cluster has no link, and no request has failed. The tests of httpapi cover those series.
	absent := regexp.MustCompile(`tiercel_link_|5xx|quota_exceeded`).MatchString
	selectors := regexp.MustCompile(`tiercel_\w+(\{.*?\})?`).FindAllString(strings.Join(alerts, " "), -1)
	p.await(slices.DeleteFunc(slices.Concat(panels, selectors), absent)...)
	p.await("count(tiercel_cluster_files) == 1", "tiercel_cluster_files > 0 and tiercel_node_is_master == 1",
		"tiercel_log_commit_index > 0", "tiercel_log_applied_index > 0", "go_goroutines", firing("QuotaNearlyUsed"),
		`tiercel_certificate_remaining_seconds{certificate="authority"} > 0`,
		"absent("+
			firing("NoMaster|.*NodesDown|NodeDown|NodeCutOff|MasterNotScraped|ContentLost|CertificateExpires")+")")
	p.accepts(all)

	t.Log("the master is killed")
	first := masterOf(t, c)
	first.Kill()
	p.await(firing("NodeDown"), firing("WorkerDown"), firing("CriticalDataLacksCopies"),
		"tiercel_node_master_changes_total > 0", "tiercel_peer_connections_lost_total > 0",
		`tiercel_cluster_state{state="degraded"} == 1`)
	p.accepts(all)
	load.Stop()

	t.Log("the new master loses its quorum")
	second := masterOf(t, c)
	c.Nodes[slices.IndexFunc(c.Nodes, func(n *procs.Node) bool { return n != first && n != second })].Kill()
	p.await(firing("NoMaster"),
		`max(tiercel_node_is_master) == 0 and absent({__name__=~"tiercel_(cluster|tenant)_.*"})`)
	p.accepts(all)

	second.Kill()
	p.await(firing("AllNodesDown"))
}
