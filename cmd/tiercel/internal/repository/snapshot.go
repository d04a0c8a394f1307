package repository

import (
	"cmp"
	"context"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
)

const (
	// pinSeconds is how long a pin outlives its last renewal, and so a backup that was killed.
	pinSeconds    = 3600
	snapshotTries = 3
)

// renewEvery is a variable for tests.
var renewEvery = time.Minute

// pin keeps the content of a snapshot in the cluster until it is released.
type pin struct {
	client  *tiercel.Client
	id      uint64
	stop    context.CancelFunc
	renewer sync.WaitGroup
}

func keepPinned(ctx context.Context, client *tiercel.Client, id uint64) *pin {
	p := &pin{client: client, id: id}
	ctx, p.stop = context.WithCancel(ctx)
	p.renewer.Go(func() {
		for ctx.Err() == nil {
			_ = p.renew(ctx) // a lost pin matters only once a record is unreadable
			select {
			case <-ctx.Done():
			case <-time.After(renewEvery):
			}
		}
	})
	return p
}

func (p *pin) renew(ctx context.Context) error {
	return p.send(ctx, &messages.SetPin{Id: p.id, AfterSeconds: pinSeconds})
}

// send changes the end of the pin. The same call renews and releases: the pin ends after m.AfterSeconds, so 0 releases
// it.
func (p *pin) send(ctx context.Context, m *messages.SetPin) error {
	_, err := call(ctx, p.client, &messages.BackupCall{Kind: &messages.BackupCall_Release{Release: m}}, 0)
	return err
}

// release ends the pin, also after an interrupt, and reports the backup unless that is nil.
func (p *pin) release(saved *messages.SavedBackup) error {
	p.stop()
	p.renewer.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	return p.send(ctx, &messages.SetPin{Id: p.id, Saved: saved})
}

// takeSnapshot exports the catalog, and returns the pin of its content. A large publish changes the plain files of its
// directory in many steps, so a snapshot can have a mix of two releases. takeSnapshot then starts again with an empty
// scratch database, and accepts the last try with a warning.
func (c *creating) takeSnapshot(ctx context.Context, o CreateOptions) (*pin, error) {
	for try := 1; ; try++ {
		var files, bytes int64
		c.export = &export{scratch: c.scratch, scope: o.Scope, withTier3: o.Tier3}
		c.export.found = func(n, size int64) {
			files += n
			bytes += size
		}
		p, err := c.exportOnce(ctx)
		if err != nil {
			return nil, err
		}
		if len(c.export.publishing) == 0 || try == snapshotTries {
			for _, dir := range c.export.publishing {
				c.Note("warning: a release was being activated in %s, so its plain files are saved as a mix of two; "+
					"after a restore, run 'tiercel release activate' there", dir)
			}
			c.Progress.Found(files, bytes)
			return p, nil
		}
		_ = p.release(nil) // otherwise it expires
		c.scratch.close()
		c.scratch = nil
		if err := c.openScratch(); err != nil {
			return nil, err
		}
		time.Sleep(time.Duration(try) * readPause)
	}
}

func (c *creating) exportOnce(ctx context.Context) (*pin, error) {
	const name = "snapshot"
	f, err := os.Create(filepath.Join(c.scratch.dir, name))
	if err != nil {
		return nil, err
	}
	defer os.Remove(f.Name())
	// This downloads only a snapshot of the catalog, and makes the cluster pin the content that it refers to.
	made, err := c.client.Backup(ctx, FileSink{f}, func(int64) {})
	closeErr := f.Close()
	if err = cmp.Or(err, closeErr); err != nil {
		return nil, err
	}
	// The id is that of the pin. Without one, content could be freed before the backup has read it.
	if made.ID == 0 {
		return nil, model.Errorf(model.CodeConflict, "", "the cluster does not keep content for this backup; "+
			"set backup.keep_seconds above 0, or release some of the pins in 'tiercel backup ls'")
	}
	p := keepPinned(ctx, c.client, made.ID)
	c.ClusterId = made.ClusterID
	dir, err := vfs.NewDirFS(c.scratch.dir)
	if err == nil {
		_, err = snapshot.LoadFile(dir, name, func(rows []kv.Pair) error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return c.export.addRows(rows)
		})
	}
	if err != nil || c.export.cluster == nil {
		_ = p.release(nil) // otherwise it expires
		return nil, cmp.Or(err, errAnswer)
	}
	c.contents.ClusterVersion = c.export.cluster.ClusterVersion
	return p, nil
}

// FileSink is a file that serves as a tiercel.Sink.
type FileSink struct{ *os.File }

// Restart implements tiercel.Sink.
func (f FileSink) Restart() error {
	if err := f.Truncate(0); err != nil {
		return err
	}
	_, err := f.Seek(0, io.SeekStart)
	return err
}
