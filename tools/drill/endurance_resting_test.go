//go:build endurance

package drill

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	goclient "tiercel/clients/go"
	"tiercel/cluster/model"
)

const (
	restingPrefix = "/resting/"
	restingSmall  = restingPrefix + "small/" // it is linked
	restingCoded  = restingPrefix + "coded/"
	// restingFiller has files that share their volumes with the small ones, and expire during the faults. Compaction
	// then has to move the small files.
	restingFiller = "/filler/"

	restingLargeBytes = 64 * mib
	restingBatchFiles = 500
)

// resting is the bulk of the cluster's files. They are written before the first fault and never change, so repair,
// scrub, snapshots, the backup and the key rotation have a realistic amount of work. Their content follows from their
// paths.
type resting struct {
	smallFiles, gibibytes int
}

func (r resting) files() int { return r.smallFiles + r.gibibytes*(1<<30)/restingLargeBytes }

// file returns the file with an index below files(). The small files come first, and have up to 4 KiB. Half of the
// large ones are erasure-coded and encrypted.
func (r resting) file(index int) (path string, content seeded) {
	size := int64(restingLargeBytes)
	switch {
	case index < r.smallFiles:
		path = fmt.Sprintf("%s%04d/%d", restingSmall, index%1000, index)
		size = 1 + int64(index)*7919%4096
	case index%2 == 0:
		path = fmt.Sprint(restingCoded, index)
	default:
		path = fmt.Sprint(restingPrefix, "replicated/", index)
	}
	return path, seeded{path, size}
}

func (c seeded) bytes() []byte {
	source, _ := c.open()         // it cannot fail
	body, _ := io.ReadAll(source) // nor can this
	return body
}

// fill writes the resting files.
func (d *endurance) fill() {
	r, ctx, conn, began := d.resting, d.t.Context(), d.east.admin, time.Now()
	var writes errgroup.Group
	writes.SetLimit(2)
	for first := 0; first < r.smallFiles; first += restingBatchFiles {
		writes.Go(func() error {
			filler := seeded{fmt.Sprint(restingFiller, first), 2 * mib}
			batch := []goclient.BatchFile{{Path: filler.seed, Content: filler.bytes()}}
			for index := first; index < min(first+restingBatchFiles, r.smallFiles); index++ {
				path, content := r.file(index)
				batch = append(batch, goclient.BatchFile{Path: path, Content: content.bytes()})
			}
			refused, err := conn.PutBatch(ctx, batch, model.TierUnset)
			if len(refused) > 0 {
				return refused[0].Err
			}
			return err
		})
	}
	for index := r.smallFiles; index < r.files(); index++ {
		writes.Go(func() error {
			path, content := r.file(index)
			source := goclient.Source{Size: content.size, Open: content.open}
			_, err := conn.Put(ctx, path, source, goclient.PutOptions{})
			return err
		})
	}
	require.NoError(d.t, writes.Wait())
	d.t.Logf("wrote %d small files and %d GiB of large ones in %v", r.smallFiles, r.gibibytes, time.Since(began))
}

// readResting reads one resting file, and compares its content.
func (d *endurance) readResting(conn *goclient.Client, index int) error {
	path, content := d.resting.file(index)
	got, err := download(d.t.Context(), conn, path, 0)
	if err == nil && got != sha256.Sum256(content.bytes()) {
		return fmt.Errorf("%s has the content %.4x (zeros: no file)", path, got[:])
	}
	return err
}

// sampleResting reads a random small file, and sometimes a large one instead.
func (v *visit) sampleResting() error {
	index := v.random.IntN(v.resting.smallFiles)
	if large := v.resting.files() - v.resting.smallFiles; large > 0 && v.random.IntN(100) == 0 {
		index = v.resting.smallFiles + v.random.IntN(large)
	}
	return v.readResting(v.conn, index)
}

// compareResting checks that a cluster has exactly the resting files below a prefix, and reads all of them.
func (d *endurance) compareResting(s *secureCluster, prefix string) error {
	conn := s.connect(s.token, "", 0, nil)
	defer conn.Close()
	var reads errgroup.Group
	var read, listed int
	reads.SetLimit(8)
	for index := range d.resting.files() {
		if path, _ := d.resting.file(index); strings.HasPrefix(path, prefix) {
			read++
			reads.Go(func() error { return d.readResting(conn, index) })
		}
	}
	for _, err := range conn.List(d.t.Context(), prefix, "") {
		require.NoError(d.t, err)
		listed++
	}
	err := reads.Wait()
	d.t.Logf("compared %d resting files in %s", read, s.nodes[0].host)
	return errors.Join(err, unless(listed == read, "%d files are listed", listed))
}
