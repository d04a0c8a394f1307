package dev

import (
	"fmt"
	"slices"
	"strings"
)

// explain prints how to use the cluster.
func (c *cluster) explain() {
	urls := c.urls()
	environment := ""
	curl := ""
	more := ""
	// Without --tls the nodes have no authentication, and S3 accepts this fixed key pair.
	s3 := "AWS_ACCESS_KEY_ID=tiercel-dev AWS_SECRET_ACCESS_KEY=tiercel-dev"
	if c.secured != nil {
		environment = c.secured.environment()
		curl = c.secured.curl()
		more = c.secured.more()
		s3 = "env $(cat " + c.secured.s3Key() + ") AWS_CA_BUNDLE=" + c.secured.ca()
	}
	// The examples use the first node that runs.
	first := c.ports[max(0, slices.IndexFunc(c.nodes, (*node).running))]
	if first.HTTP != standard.HTTP {
		more += fmt.Sprintf("\nThis cluster does not have the default port %d, so commands need that export.\n",
			standard.HTTP)
	}
	if c.opt.Disks > 0 {
		more += fmt.Sprintf(`
Fail a disk, watch the repair, and replace the disk:

  tiercel dev fail-disk node-1 1 --data-dir %s
  tiercel disks
  tiercel dev replace-disk node-1 1 --data-dir %[1]s
`, c.opt.Dir)
	}
	c.printf(`
%d nodes are up; data and logs are in %[2]s. Any of them takes requests:

  export TIERCEL_SERVER=%[3]s%[4]s
  tiercel workers
  curl %[5]s-T README.md %[3]s/api/v1/storage/files/models/readme
  %[6]s aws --endpoint-url %[7]s s3 ls s3://models/
%[8]s
Crash a node, and start it again:

  tiercel dev kill %[9]s --data-dir %[2]s
  tiercel dev start %[9]s --data-dir %[2]s

To use any node that is up: --server %[10]s
The nodes and their process ids: %[11]s.
Ctrl-C stops them all; the same command starts them again.`,
		len(urls), c.opt.Dir, c.url(first.HTTP), environment, curl, s3, c.url(first.S3), more,
		nodeName(min(1, c.opt.Nodes-1)), strings.Join(urls, ","), c.pids())
}

func (c *cluster) url(port int) string {
	if c.secured != nil {
		return "https://" + address(port)
	}
	return "http://" + address(port)
}

// urls returns the HTTP addresses of the running nodes.
func (c *cluster) urls() (urls []string) {
	for i, n := range c.nodes {
		if n.running() {
			urls = append(urls, c.url(c.ports[i].HTTP))
		}
	}
	return urls
}

func (c *cluster) pids() string {
	var pids []string
	for _, n := range c.nodes {
		if n.running() {
			pids = append(pids, fmt.Sprint(n.name, " ", n.cmd.Process.Pid))
		}
	}
	return strings.Join(pids, ", ")
}
