package dev

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/trust/certs"
	"tiercel/internal/trust/tokens"
)

// linkName is the name of the link between two sites, and of its token.
const linkName = "sites"

// RunSites is Run for two clusters, with a one-way link from the first to the second. Under TLS they share one
// authority and one token file, so that one shell can use both.
func RunSites(ctx context.Context, opt Options) (err error) {
	if err := checkFormat(opt.Dir); err != nil {
		return err
	}
	var shared *secured
	if opt.TLS {
		if shared, err = secure(opt.Dir, opt.Nodes); err != nil {
			return err
		}
		if err := shared.admitLink(); err != nil {
			return err
		}
	}
	var sites [2]*cluster
	output := new(sync.Mutex)
	for i := range sites {
		sites[i] = &cluster{opt: opt, secured: shared, outMu: output}
		sites[i].opt.Dir = filepath.Join(opt.Dir, fmt.Sprintf("site-%d", i+1))
		defer sites[i].stop()
		// up returns nil after an interrupt, although the nodes may not be ready.
		if err := sites[i].up(ctx); err != nil || ctx.Err() != nil {
			return err
		}
	}
	if err := sites[0].linkTo(ctx, sites[1]); err != nil {
		return err
	}
	environment := ""
	if shared != nil {
		environment = shared.environment()
	}
	sites[0].printf(`
Two linked clusters are up; data and logs are in %s. At first, site 1 is the source:

  SITE1=%s
  SITE2=%s%s
  tiercel put README.md /models/readme --server $SITE1
  tiercel link ls --server $SITE1
  tiercel ls /models/ --server $SITE2

Crash each node of site 1: tiercel dev kill node-1 --data-dir %[1]s/site-1
Then fail over: tiercel link promote %[5]s --server $SITE2
Process ids of site 1: %s; of site 2: %s.
Ctrl-C stops them all; the same command starts them again.`, opt.Dir, strings.Join(sites[0].urls(), ","),
		strings.Join(sites[1].urls(), ","), environment, linkName, sites[0].pids(), sites[1].pids())
	sites[0].serve(ctx)
	sites[1].serve(ctx)
	<-ctx.Done()
	return nil
}

// linkTo adds the link, unless the cluster has links from an earlier run.
func (c *cluster) linkTo(ctx context.Context, target *cluster) error {
	o := tiercel.Options{Server: strings.Join(c.urls(), ",")}
	asked := api.LinkRequest{Name: linkName, Endpoints: target.urls()}
	if c.secured != nil {
		token, err := os.ReadFile(c.secured.admin)
		if err != nil {
			return err
		}
		if o.Authorities, err = certs.Authorities(c.secured.ca()); err != nil {
			return err
		}
		o.Token = strings.TrimSpace(string(token))
		// The request only names the token. The nodes read it from the file that admitLink has written.
		asked.TokenName = linkName
	}
	conn, err := tiercel.New(o)
	if err != nil {
		return err
	}
	defer conn.Close()
	list, err := conn.Links(ctx)
	if err == nil && len(list.Links) == 0 {
		_, err = conn.AddLink(ctx, asked)
	}
	return err
}

// admitLink makes the link's token and the file for --link-secrets, unless an earlier run has.
func (s *secured) admitLink() error {
	s.linkSecrets = filepath.Join(filepath.Dir(s.tokens), "link-secrets.yaml")
	if _, err := os.Stat(s.linkSecrets); err == nil {
		return nil
	}
	token, err := access.NewSecret(rand.Reader)
	if err != nil {
		return err
	}
	hash, err := access.HashOf(token)
	if err != nil {
		return err
	}
	// The file of secrets is written last, because it marks this step as done.
	name := fmt.Sprintf("%s-%x", linkName, hash[:3]) // a start that was cut short may have left another one
	if err := tokens.Add(s.tokens,
		access.Entry{Name: name, Hash: hash, Role: model.RoleLink, Cluster: true}); err != nil {
		return err
	}
	text := fmt.Appendf(nil, "secrets:\n  - name: %s\n    token: %s\n    ca: certs/ca.crt\n", linkName, token)
	return os.WriteFile(s.linkSecrets, text, 0o600)
}
