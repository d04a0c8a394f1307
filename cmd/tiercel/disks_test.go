package main

import (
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
