package simtest

import (
	"fmt"
	"testing"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

const leasedFile = "weights"

func leasedContent(release string) []byte { return blob(release, 8<<10) }

// leaseSeed is a world in which clients read releases as those of the hub and S3 do, while the releases are deleted.
type leaseSeed struct {
	*spaceSeed
	holders   map[*siteNode]*leaseHolder
	published int
}

// replace publishes a release, and deletes all others.
func (w *leaseSeed) replace(n *siteNode) (err error) {
	w.published++
	p := releases.Publication{Directory: hubRepo.Directory(), Name: fmt.Sprint("step-", w.published)}
	if p.From, err = n.releases().Stage(n.ctx, p.Directory); err != nil {
		return err
	}
	if _, err = n.putBytes(model.PutRequest{Path: p.From + leasedFile}, leasedContent(p.Name)); err != nil {
		return err
	}
	if _, err = n.releases().Publish(n.ctx, p); err != nil {
		return err
	}
	all, err := n.releases().List(n.ctx, p.Directory)
	for _, r := range all {
		if !r.Current && err == nil {
			err = n.releases().Delete(n.ctx, p.Directory, r.Id)
		}
	}
	return err
}

// startReader starts a client that stays with a release for some requests. Each goes to any node.
func (w *leaseSeed) startReader(longestPause time.Duration, requests int) {
	var held *messages.Release
	var until time.Duration
	w.keepCalling(longestPause, func(n *siteNode) error {
		ref := model.LatestRelease
		if held != nil && !releases.IsGone(n.checkHeld(held, until)) && w.world.Rand().IntN(requests) != 0 {
			ref = held.Id
		}
		if w.holders[n] == nil {
			w.holders[n] = newLeaseHolder(n)
		}
		r, promised, err := w.holders[n].hold(ref)
		if err == nil {
			held, until = r, promised
			w.world.At(max(0, until-w.now()-200*time.Millisecond), func() { // the last moment
				w.a.start(func(n *siteNode) { _ = n.checkHeld(r, promised) })
			})
		}
		return err
	})
}

func playLeases(t *testing.T, seed uint64) *spaceSeed {
	w := &leaseSeed{spaceSeed: newHubSeed(t, seed, uploadExpiry), holders: map[*siteNode]*leaseHolder{}}
	w.keepCalling(3*time.Second, w.replace)
	for range 2 {
		w.startReader(2*time.Second, 1)
		w.startReader(4*time.Second, 10)
		w.startReader(3*heldAfterRequest, 3)
	}
	w.runAndHeal()
	w.checkRepoIsFreed()
	return w.spaceSeed
}

func TestLeaseSeeds(t *testing.T) {
	playHubSeeds(t, playLeases, "deleted release read", "lease renewed")
}
