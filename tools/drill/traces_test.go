package drill

import (
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"tiercel/tools/procs"
)

// callerSpan is the span that the test names in traceparent.
const callerSpan = "00000000000000aa"

// spanReceiver is an OTLP receiver.
type spanReceiver struct {
	mu    sync.Mutex
	spans map[string]receivedSpan // by span id
}

type receivedSpan struct {
	*otlp.Span
	node string
}

func (r *spanReceiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	body, _ := io.ReadAll(request.Body)
	var sent otlp.TracesData
	if request.URL.Path != "/v1/traces" || request.Header.Get("Authorization") != "key" ||
		proto.Unmarshal(body, &sent) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, node := range sent.ResourceSpans {
		for _, scope := range node.ScopeSpans {
			for _, s := range scope.Spans {
				r.spans[hex.EncodeToString(s.SpanId)] = receivedSpan{s, node.Resource.String()}
			}
		}
	}
}

// trace returns the successful spans below the caller in a trace, by the names on the way to them. The number 0
// stands for all traces that have no caller.
func (r *spanReceiver) trace(number int) map[string]receivedSpan {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := make(map[string]receivedSpan)
	var descend func(parent, path string)
	descend = func(parent, path string) {
		for id, s := range r.spans {
			inTrace := number == 0 || int(s.TraceId[15]) == number
			if hex.EncodeToString(s.ParentSpanId) == parent && inTrace && s.Status.GetCode() == 0 {
				found[path+s.Name] = s
				descend(id, path+s.Name+" > ")
			}
		}
	}
	if number == 0 {
		descend("", "")
	} else {
		descend(callerSpan, "")
	}
	return found
}

func (r *spanReceiver) await(t *testing.T, number int, paths ...string) (found map[string]receivedSpan) {
	t.Helper()
	for _, path := range paths {
		arrived := procs.Until(procs.Timeout, func() bool { found = r.trace(number); return found[path].Span != nil })
		require.True(t, arrived, "trace %d lacks %q: %v", number, path, found)
	}
	return found
}

func traceparent(number int, flags string) string {
	return fmt.Sprintf("00-%032x-%s-%s", number, callerSpan, flags)
}

func receiveSpans(t *testing.T) (r *spanReceiver, url string) {
	r = &spanReceiver{spans: make(map[string]receivedSpan)}
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "50")
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "authorization=key")
	return r, server.URL
}

func TestTraces_EachSampledRequestOfABatchIsOneTraceAcrossNodes(t *testing.T) {
	r, url := receiveSpans(t)
	c := cluster(t, 3, "--trace-endpoint", url, "--trace-sample", "0")
	through := c.Nodes[(slices.Index(c.Nodes, masterOf(t, c))+1)%3]
	do := func(method string, file int, parent, body string) {
		header := http.Header{"Traceparent": {parent}}
		assert.NoError(t, c.Do(through, method, fmt.Sprint("/files/models/", file), header, body, nil))
	}
	const (
		sampled = 8
		put     = "PUT /api/v1/storage/files/{path} > gateway Put"
		stored  = put + " > volume AppendRecords"
		copied  = stored + " > volume ReplicateRecords"
		logged  = put + " > master Commit > log Propose"
	)
	replicated := func() bool { // the first volumes of a cluster have one copy
		do("PUT", 0, traceparent(15, "01"), "{}")
		return r.trace(15)[copied].Span != nil
	}
	require.True(t, procs.Until(procs.Timeout, replicated), "%v", r.trace(15))
	var writers sync.WaitGroup
	for i := 1; i <= sampled; i++ {
		writers.Go(func() { do("PUT", i, traceparent(i, "01"), "{}") })
		writers.Go(func() { do("PUT", 100+i, traceparent(100+i, "00"), "{}") })
		writers.Go(func() { do("PUT", 200+i, "nonsense", "{}") })
	}
	writers.Wait()
	for i := 1; i <= sampled; i++ {
		spans := r.await(t, i, put+" > master Begin", copied, logged)
		nodes := make(map[string]bool)
		for path, s := range spans {
			nodes[s.node] = true
			if i == 1 {
				t.Logf("%6d µs  %s", (s.EndTimeUnixNano-s.StartTimeUnixNano)/1000, path)
			}
		}
		assert.Greater(t, len(nodes), 1, "each node reports its own spans")
	}
	do("GET", 1, traceparent(sampled+1, "01"), "")
	const stat = "GET /api/v1/storage/files/{path} > gateway Stat"
	r.await(t, sampled+1, stat+" > catalog Lookup")

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.spans {
		assert.True(t, strings.HasPrefix(hex.EncodeToString(s.TraceId), strings.Repeat("0", 31)), "not sampled: %v", s)
	}
}

func TestTraces_ANodeSamplesS3RequestsToo(t *testing.T) {
	r, url := receiveSpans(t)
	t.Setenv("TIERCEL_TRACE_ENDPOINT", url)
	t.Setenv("TIERCEL_TRACE_SAMPLE", "1")
	_, addresses := s3Cluster(t, 1)
	client, name := s3Client(addresses[0]), new("models")
	_, err := client.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: name})
	require.NoError(t, err)
	_, err = client.PutObject(t.Context(), &s3.PutObjectInput{Bucket: name, Key: name})
	require.NoError(t, err)
	_, err = client.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: name, Key: name})
	require.NoError(t, err)
	r.await(t, 0, "PUT s3 > gateway Put > master Commit > log Propose", "DELETE s3")
}
