package tiercel

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

// memory is a sink.
type memory struct {
	bytes.Buffer
	restarts int
}

func (m *memory) Restart() error {
	m.restarts++
	m.Reset()
	return nil
}

func TestBackup_BeginsAnewWhenItIsCutOff(t *testing.T) {
	content := bytes.Repeat([]byte("catalog "), 100_000)
	asked := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		assert.Equal(t, "/api/v1/storage/cluster/backup", r.URL.Path)
		w.Header().Set("X-Backup-Index", strconv.Itoa(70+asked))
		w.Header().Set("X-Backup-Generation", "2")
		w.Header().Set("X-Cluster-ID", "c-1")
		w.Header().Set("Content-Length", strconv.Itoa(len(content)))
		part := content
		if asked < 3 {
			part = content[:len(content)/asked/2]
		}
		_, _ = w.Write(part)
	}))
	defer server.Close()
	c, err := New(Options{Server: server.URL, BackOff: time.Millisecond})
	require.NoError(t, err)
	var sink memory
	total := int64(0)
	made, err := c.Backup(t.Context(), &sink, func(n int64) { total += n })
	require.NoError(t, err)
	assert.Equal(t, Backup{
		Index: 73, Generation: 2, ClusterID: "c-1", Bytes: int64(len(content)),
	}, made, "the state of the last try")
	assert.Equal(t, content, sink.Bytes())
	assert.Equal(t, 2, sink.restarts)
	assert.Equal(t, int64(len(content)), total)
}

func TestBackup_RefusesWhatIsNoBackup(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte("hello"))
	}))
	defer server.Close()
	c, err := New(Options{Server: server.URL, BackOff: time.Millisecond})
	require.NoError(t, err)
	_, err = c.Backup(t.Context(), &memory{}, func(int64) {})
	assert.Equal(t, model.CodeInternal, model.CodeOf(err))
}

func TestBackup_WaitsWhileTheServerReportsProgress(t *testing.T) {
	serve := func(conn net.Conn) {
		defer conn.Close()
		r, err := http.ReadRequest(bufio.NewReader(conn))
		if err != nil {
			return
		}
		if pending, _ := strconv.Atoi(r.Header.Get("X-Backup-Pending")); pending < 20 {
			sleep(context.Background(), DefaultTimeout/2)
			io.WriteString(conn, "HTTP/1.1 202 Accepted\r\nConnection: close\r\nContent-Length: 0\r\n"+
				"X-Backup-Pending: "+strconv.Itoa(pending+1)+"\r\n\r\n")
			return
		}
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nX-Backup-Index: 7\r\nContent-Length: 1\r\n\r\nx")
	}
	synctest.Test(t, func(t *testing.T) {
		c, err := New(Options{Server: "node:1"})
		require.NoError(t, err)
		defer c.Close()
		c.http.Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go serve(far)
			return near, nil
		}}
		made, err := c.Backup(t.Context(), &memory{}, func(int64) {})
		require.NoError(t, err)
		assert.EqualValues(t, 7, made.Index)
	})
}

func TestBackupCall_ReturnsTheWholeResponseOrAnError(t *testing.T) {
	for name, c := range map[string]struct {
		bytes   int
		chunked bool
		want    model.Code
	}{
		"with its length":                {bytes: 100_000},
		"a proxy has removed its length": {bytes: 100_000, chunked: true},
		"at the limit":                   {bytes: 16 << 20},
		"too large":                      {bytes: 16<<20 + 1, want: model.CodeTooLarge},
		"too large, without its length":  {bytes: 16<<20 + 1, chunked: true, want: model.CodeTooLarge},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if !c.chunked {
					w.Header().Set("Content-Length", strconv.Itoa(c.bytes))
				}
				_, _ = w.Write(make([]byte, c.bytes))
			}))
			defer server.Close()
			client, err := New(Options{Server: server.URL})
			require.NoError(t, err)
			answer, err := client.BackupCall(t.Context(), "backup", "application/x-test", nil, 0)
			if c.want != "" {
				assert.Equal(t, c.want, model.CodeOf(err))
				return
			}
			require.NoError(t, err)
			assert.Equal(t, c.bytes, len(answer))
		})
	}
}
