package repository

import (
	"context"
	"regexp"
	"strings"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/target"
	"tiercel/messages"
)

// A restore or an extraction holds a lease on its backup: an object in readingDir, which a prune respects. The reader
// writes its lease and then looks for the manifest. A prune deletes manifests and then lists the leases again, before
// it deletes any pack. So either the reader does not start, or its packs stay.

const (
	leaseLasts   = time.Hour
	leaseTimeout = 30 * time.Second // for writing or deleting a lease
)

var renewLeaseEvery = leaseLasts / 3 // tests shorten it

// leasePattern matches the id of a backup, "_", and the id of the lease.
var leasePattern = regexp.MustCompile(`^\d{8}T\d{6}Z-[0-9a-f]{8}_\d{8}T\d{6}Z-[0-9a-f]{8}$`)

// lease protects the backup from prunes until end is called. A target that cannot be written must still be readable,
// so a failure to write the lease is only a warning.
func (b *Backup) lease(ctx context.Context) (end func(), _ error) {
	held, err := b.writeLease(ctx)
	if err != nil {
		b.Note("warning: %s cannot be written, so a prune will not notice this command; do not run one meanwhile",
			b.Name)
	}
	renewing, stop := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		for {
			select {
			case <-renewing.Done():
				if b.dropLease(ctx, held) != nil {
					b.Note("%s/%s cannot be deleted, so prunes keep this backup until another one is made at least an "+
						"hour from now", readingDir, held)
				}
				return
			case <-time.After(renewLeaseEvery):
			}
			// A renewal writes a new object before it deletes the old one, so the backup is never without a lease.
			if next, err := b.writeLease(ctx); err == nil { // otherwise the old one lasts until the next try
				_ = b.dropLease(ctx, held) // otherwise it expires
				held = next
			}
		}
	})
	end = func() {
		stop()
		renewer.Wait()
	}
	manifests, err := b.list(ctx, backupsDir, idPattern)
	if _, exists := manifests[b.Manifest.Id]; err == nil && !exists {
		err = model.Errorf(model.CodeNotFound, "", "a prune has just removed the backup %s; "+
			"'tiercel backup ls --from %s' lists the others", b.Manifest.Id, b.Name)
	}
	if err != nil {
		end()
		return nil, err
	}
	return end, nil
}

// writeLease returns the name of a new lease, or "" with an error.
func (b *Backup) writeLease(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, leaseTimeout)
	defer cancel()
	name := b.Manifest.Id + "_" + newID(time.Now(), "")
	// Only the name and the modification time of a lease matter. Its content is an empty message.
	if err := b.put(ctx, readingDir, name, &messages.PackList{}); err != nil {
		return "", err
	}
	return name, nil
}

// dropLease also works after ctx has ended, as on Ctrl-C.
func (b *Backup) dropLease(ctx context.Context, name string) error {
	if name == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaseTimeout)
	defer cancel()
	return b.Target.Delete(ctx, readingDir+"/"+name)
}

// leases returns the name of a live lease for each backup that has one, and the expired leases.
//
// This machine's clock may be far ahead. So a lease has expired only if the target also has a manifest that was written
// after its end.
func (r *Repository) leases(ctx context.Context) (live map[string]string, expired []target.Object, _ error) {
	objects, err := r.list(ctx, readingDir, leasePattern)
	if err != nil || len(objects) == 0 {
		return nil, nil, err
	}
	manifests, err := r.list(ctx, backupsDir, idPattern)
	if err != nil {
		return nil, nil, err
	}
	var newest time.Time
	for _, o := range manifests {
		if o.Modified.After(newest) {
			newest = o.Modified
		}
	}
	live = map[string]string{}
	for name, o := range objects {
		if end := o.Modified.Add(leaseLasts); newest.After(end) && time.Now().After(end) {
			expired = append(expired, o)
		} else {
			backup, _, _ := strings.Cut(name, "_")
			live[backup] = o.Name
		}
	}
	return live, expired, nil
}
