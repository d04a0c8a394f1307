package main

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestDisks_AreListedUnderTheirWorkersWithTheCauseOfAFault(t *testing.T) {
	c := newShell(t)
	list := said(`{"workers":[
	 {"worker_id":"n-2","host":"west","state":"unreachable","disks":[{"disk_id":"n-2","path":"/d","state":"healthy"}]},
	 {"worker_id":"n-1","host":"east","state":"healthy","disks":[
	  {"disk_id":"n-1.a","path":"/mnt/a","state":"failed","cause":"it hangs","oldest_check_seconds":300000}]}]}`)
	c.server.Say("GET /cluster/workers", list, list)
	assert.Regexp(t, `east +n-1:/mnt/a +failed .* 3 days +n-1.a\nwest +n-2:/d +offline .*\n\n.*a \(failed\): it hangs`,
		c.must("disks"))
	assert.Regexp(t, `\nn-1 .*\n  /mnt/a +failed .*\nn-2 .*\n$`, c.must("workers"))
}

func TestDisks_APathIsSentAsOneSegmentAndEscapedOnce(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "/api/v1/storage/cluster/disks/east:%2Fmnt%2Fa", r.RequestURI)
		w.WriteHeader(http.StatusNoContent)
	}))
	defer server.Close()
	newShell(t).must("disks", "remove", "east:/mnt/a", "--server", server.URL)
}

func TestDisks_TheStatusListsHostsWithATroubledDiskFirst(t *testing.T) {
	c := newShell(t)
	c.server.Say("GET /cluster/status",
		said(`{"state":"degraded","workers":{"total":2},"disks":{"total":3,"healthy":2,"failed":1}}`))
	c.server.Say("GET /cluster/workers", said(`{"workers":[{"host":"east","disks":[{"state":"healthy"}]},
	 {"host":"west","disks":[{"state":"healthy"},{"path":"/b","state":"failed"}]}]}`))
	assert.Regexp(t, `disks +3: 2 healthy, 1 failed\n +west: 1 healthy, /b failed\n +east: 1 healthy\n`,
		c.must("status"))
}
