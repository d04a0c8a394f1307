package simtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// lockedDirectory enables object lock without a default retention.
func lockedDirectory(prefix string) *messages.SetVersioning {
	return &messages.SetVersioning{
		Tenant: clientTenant, Prefix: prefix, State: messages.VersioningState_VERSIONING_ENABLED,
		Lock: &messages.LockRule{},
	}
}

func (s *site) lockOf(name string) *messages.ObjectLock {
	row, _ := s.newestCatalog().Stat(clientTenant, linkedDir+name)
	return row.GetLock()
}

func TestLink_ALockedFileIsHeldUntilTheReceiverHasObjectLock(t *testing.T) {
	eachDirection(t, linkParams{seed: 19}, func(t *testing.T, w *twoSites, from, to *site) {
		rule := lockedDirectory(linkedDir + "vault/")
		rule.Lock = &messages.LockRule{Mode: uint32(model.Compliance), Seconds: 3600}
		from.must(func(n *siteNode) error { return n.edge.SetVersioning(n.ctx, rule) })
		files := []*edit{
			from.change("vault/huge", writing(hugeBytes)), from.change("vault/small", writing(smallBytes)),
			from.change("without", writing(smallBytes)),
		}
		w.world.Run(10 * time.Second)
		require.EqualValues(t, 2, to.status().Held, "locks are dropped silently")
		require.Equal(t, files[2], to.current("without"))
		require.Equal(t, smallBytes, w.wan.content, "held content is sent in vain")

		to.must(func(n *siteNode) error { return n.edge.SetVersioning(n.ctx, lockedDirectory(linkedDir)) })
		w.endsWith(files)
		for _, name := range []string{"vault/huge", "vault/small"} {
			require.Equal(t, from.lockOf(name).UntilUnixMs, to.lockOf(name).GetUntilUnixMs(), name)
		}
	})
}

func TestLink_AFileWithMorePartsThanTheFileLimitArrives(t *testing.T) {
	for _, limit := range []int64{3, 12} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			eachDirection(t, linkParams{seed: 20}, func(t *testing.T, w *twoSites, from, to *site) {
				to.must(func(n *siteNode) error {
					_, err := n.Ask(n.ctx, n.Local(gatewayPath), &messages.ChangeQuota{
						Header: &messages.Header{BudgetMs: 30_000}, Tenant: clientTenant,
						Files: &messages.SetFileLimit{Tenant: clientTenant, Files: limit},
					})
					return err
				})
				files := []*edit{from.change("large", writing(40*pieceBytes))}
				w.world.Run(2 * time.Second)
				files = append(files, from.change("small", writing(smallBytes)))
				from.reach(link.StateInSync)
				w.endsWith(files)
			})
		})
	}
}
