package sealing

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	// keepUnused is how long a key outlives its last use. It far exceeds the time from a Seal to the commit of its row.
	keepUnused = 10 * time.Minute
	resealRows = 64 // in one change

	maintainEvery = 2 * time.Second
	maintainRetry = 5 * time.Second
)

// Run calls Maintain until ctx ends.
func (s *Sealer) Run(ctx context.Context, e env.Env) error {
	s.unusedSince = nil // a key may have been in use since an earlier Run
	for pause := time.Duration(0); e.Sleep(ctx, pause); {
		pause = maintainEvery
		if err := s.Maintain(ctx, e.Now(), s.cfg.Master()); err != nil {
			s.cfg.Log.Debug("cannot update the sealing keys", "error", err)
			pause = maintainRetry
		}
	}
	return nil
}

// Maintain fetches missing keys, and removes those that the node no longer needs. On the master's node it also wraps
// keys, finishes rotations and deletes unused keys. Calls must not overlap.
func (s *Sealer) Maintain(ctx context.Context, now time.Time, master bool) error {
	// Without a current table, a key may have been used unnoticed. So after an error all periods of disuse start anew.
	table, err := s.cfg.Rows.Table(now)
	if err != nil {
		s.unusedSince = nil
		return err
	}
	var problems []error
	var warnings []*messages.Warning
	unused := map[uint64]time.Time{}
	due := false
	// expired also notes that a key is unused in this pass. A key that it is not called for starts its period anew.
	expired := func(id uint64) bool {
		if unused[id] = s.unusedSince[id]; unused[id].IsZero() {
			unused[id] = now
		}
		return now.Sub(unused[id]) >= keepUnused
	}
	for _, row := range keyRows(table) {
		replaced := row != newest(table)
		// No secret needs this key, so it is not fetched. Its row stays for keepUnused, because a secret that was
		// sealed just before the rotation may not be committed yet.
		if replaced && len(sealedBy(table, row.Id)) == 0 {
			if master && expired(row.Id) {
				problems = append(problems,
					s.cfg.Rows.Change(ctx, &messages.ChangeAccess{Delete: []*messages.AccessRow{row}}))
			}
		} else if _, err := s.obtain(ctx, row); err != nil {
			problems = append(problems, err)
			warnings = append(warnings, lacks(table, row, err)...)
		} else if replaced {
			// Rows still need this replaced key, so a rotation is unfinished and they must be resealed.
			due = true
		}
	}
	for id := range s.file.all() {
		// A new key is in the file before its row is committed, so a key without a row is not removed immediately. A
		// key that the keyring can unwrap must not stay on the disk in clear.
		if row := table.ByID(id); (row == nil && expired(id)) || s.unwraps(row) {
			problems = append(problems, s.file.remove(id))
		}
	}
	s.unusedSince = unused
	s.warnings.Store(&warnings)
	if master {
		problems = append(problems, s.rewrap(ctx, table))
	}
	if master && due {
		_, err := s.reseal(ctx)
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}

// unwraps reports whether this node can get the key of a row, which may be nil, through its keyring.
func (s *Sealer) unwraps(row *messages.AccessRow) bool {
	if wrapperOf(row) == 0 {
		return false
	}
	_, err := unwrap(s.cfg.Keyring, row)
	return err == nil
}

// lacks warns of a missing key, if rows need it.
func lacks(table *access.Table, row *messages.AccessRow, cause error) []*messages.Warning {
	rows := sealedBy(table, row.Id)
	if len(rows) == 0 {
		return nil
	}
	var names []string
	for _, r := range rows[:min(len(rows), 8)] {
		names = append(names, describe(r))
	}
	text := fmt.Sprintf("this node cannot decrypt %s without the sealing key %s: %v",
		warning.NamedOf(names, len(rows)), row.Name, cause)
	if errors.Is(cause, errLost) {
		text += ". Replace them, or stop one node, append a copy of " + FileName + " to its own, and start it"
	}
	return warning.SealingKeyMissing.Each(text)
}

func describe(row *messages.AccessRow) string {
	return access.KindName(row) + " " + path.Join(row.Tenant, row.Name)
}

// Warnings returns the warnings of the last Maintain.
func (s *Sealer) Warnings() []*messages.Warning { return *s.warnings.Load() }

// Rewrap wraps the keys with the active version of the keyring, so that older versions can be retired.
func (s *Sealer) Rewrap(ctx context.Context) error {
	return s.retry(ctx, func(table *access.Table) error { return s.rewrap(ctx, table) })
}

func (s *Sealer) rewrap(ctx context.Context, table *access.Table) error {
	change := &messages.ChangeAccess{}
	for _, row := range keyRows(table) {
		k, missing := s.held(row)
		// A key that this node lacks cannot be wrapped here. It must not keep the others from being wrapped.
		if missing != nil {
			continue
		}
		wrapper, err := s.wrapper(ctx)
		if err != nil {
			return err
		}
		// The id is 0 if the cluster has no keyring. A key that was never wrapped has the wrapper 0, and is included.
		if wrapper.ID != 0 && wrapper.ID != wrapperOf(row) {
			row = proto.CloneOf(row)
			row.Kind = k.row(wrapper)
			change.Put = append(change.Put, row)
		}
	}
	if len(change.Put) == 0 {
		return nil
	}
	return s.cfg.Rows.Change(ctx, change)
}

// Rotation is the result of Rotate.
type Rotation struct {
	Key        string // the name of the new key
	Wrapped    bool
	Sealed     int // rows that have the new key
	Unreadable int // rows whose key this node lacks
}

// Rotate replaces the key and reseals the rows. All other sealed values, such as session tokens, become invalid. If it
// is interrupted, Maintain finishes it.
func (s *Sealer) Rotate(ctx context.Context) (Rotation, error) {
	if _, err := s.current(ctx, true); err != nil {
		return Rotation{}, err
	}
	return s.reseal(ctx)
}

func (s *Sealer) reseal(ctx context.Context) (Rotation, error) {
	k, err := s.current(ctx, false)
	if err != nil {
		return Rotation{}, err
	}
	var done Rotation
	for rows := range slices.Chunk(sealedRows(s.cfg.Rows.Last()), resealRows) {
		var batch Rotation
		if err := s.retry(ctx, func(table *access.Table) (err error) {
			batch, err = s.resealBatch(ctx, table, k, rows)
			return err
		}); err != nil {
			return done, err
		}
		done.Sealed += batch.Sealed
		done.Unreadable += batch.Unreadable
	}
	row := s.cfg.Rows.Last().ByID(k.id())
	done.Key = row.GetName()
	done.Wrapped = wrapperOf(row) != 0
	return done, nil
}

func (s *Sealer) resealBatch(
	ctx context.Context, table *access.Table, k key, rows []*messages.AccessRow,
) (done Rotation, err error) {
	id := k.id()
	if newest(table).GetId() != id {
		return done, model.Errorf(model.CodeUnavailable, "reseal", "another rotation has begun, and continues this one")
	}
	// Require makes the change fail if the key's row has changed or was deleted since the table was read.
	change := &messages.ChangeAccess{Require: []*messages.AccessRow{newest(table)}}
	for _, listed := range rows {
		// rows may be from an older table. Use the current version of each, and skip those that were deleted since.
		row := proto.CloneOf(table.ByID(listed.Id))
		if row == nil {
			continue
		}
		purpose, sealed := secretOf(row)
		plain, err := s.open(table, purpose, *sealed)
		if err != nil {
			done.Unreadable++
			continue
		}
		done.Sealed++
		if idOf(*sealed) != id {
			*sealed = k.seal(purpose, plain)
			change.Put = append(change.Put, row)
		}
	}
	if len(change.Put) == 0 {
		return done, nil
	}
	return done, s.cfg.Rows.Change(ctx, change)
}
