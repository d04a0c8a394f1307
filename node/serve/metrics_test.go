package serve

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/httpapi"
)

func TestMetrics_TheGuideListsExactlyThoseOfTheCode(t *testing.T) {
	s := &serving{registry: prometheus.NewRegistry()}
	s.registerMetrics()
	runtime.NewMeters(s.registry, nil)
	runtime.NewWaits(s.registry)
	descs := make(chan *prometheus.Desc, 1000)
	httpapi.New(httpapi.Config{Registry: s.registry}, nil).Metrics().Describe(descs)
	close(descs)
	parts := regexp.MustCompile(`fqName: "(tiercel_\w+)", help: "([^"]*)".*variableLabels: \{(.*?)\}`)
	var rows []string
	for d := range descs {
		if m := parts.FindStringSubmatch(d.String()); m != nil {
			rows = append(rows, fmt.Sprintf("| `%s` | %s | %s |", m[1], strings.ReplaceAll(m[3], ",", ", "), m[2]))
		}
	}
	slices.Sort(rows)
	guide, err := os.ReadFile("../../docs/operations/monitor.md")
	require.NoError(t, err)
	listed := regexp.MustCompile("(?m)^\\| `tiercel_.*").FindAllString(string(guide), -1)
	assert.Equal(t, strings.Join(rows, "\n"), strings.Join(listed, "\n"), "the table in docs/operations/monitor.md")
}
