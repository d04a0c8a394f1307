package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/internal/data/backups"
	"tiercel/messages"
)

// storageClass determines which volumes can take a record. A cluster that lacks hosts, disks or space can reject the
// writes of one class, and accept the others.
type storageClass struct{ tier, erasure uint32 }

func (c storageClass) String() string {
	if c.erasure != 0 {
		return fmt.Sprintf("tier %d with erasure coding", c.tier)
	}
	return fmt.Sprintf("tier %d", c.tier)
}

// store copies records from the target to the cluster. A call fails or stalls as a whole, so each class gets its own.
func (r *restoring) store(ctx context.Context, pieces []*piece) error {
	var classes []storageClass
	byClass := map[storageClass][]*piece{}
	codedFrom := settings.Defaults().ErasureMinBytes
	for _, p := range pieces {
		row := p.entry.GetFile().Attributes
		class := storageClass{tier: row.Tier}
		// Small files stay replicated. The limit here is the default one, not the cluster's setting.
		if row.SizeBytes >= codedFrom { // with a lower setting, a conversion follows
			class.erasure = encoding.For(r.rules[p.entry.Tenant], p.entry.Path).GetErasure()
		}
		if byClass[class] == nil {
			classes = append(classes, class)
		}
		byClass[class] = append(byClass[class], p)
	}
	for _, class := range classes {
		if err := r.storeClass(ctx, class, byClass[class]); err != nil {
			return err
		}
	}
	return nil
}

// storeClass stores records of one class, or gives them the reason why the cluster does not take that class. The client
// has already retried until its timeout, so the run does not wait for the same class again.
func (r *restoring) storeClass(ctx context.Context, class storageClass, pieces []*piece) error {
	// blocked has the classes that the cluster has rejected earlier in this run. Their records are not even read.
	obstacle, known := r.blocked.Load(class)
	if !known {
		if err := r.readPieces(ctx, pieces); err != nil {
			return err
		}
		err := r.putRecords(ctx, class, pieces)
		if !mayConcernOneClass(err) {
			return err
		}
		// An outage looks the same, and must end the run. A step without content tells the two apart.
		if _, outage := r.sendStep(ctx, &messages.Restore{Action: messages.Restore_FIND}); outage != nil {
			return outage
		}
		obstacle = fmt.Errorf("the cluster has not accepted writes of %v: %s; check 'tiercel status', and repeat "+
			"this command", class, tiercel.Message(err))
		r.blocked.Store(class, obstacle)
	}
	for _, p := range pieces {
		p.err = cmp.Or(p.err, obstacle.(error))
	}
	return nil
}

// mayConcernOneClass reports whether a write can have failed for lack of a volume. A write waits for one, so that
// includes timeouts.
func mayConcernOneClass(err error) bool {
	switch model.CodeOf(err) {
	case model.CodeInsufficientReplicas, model.CodeClusterFull, model.CodeLicenseDenied, model.CodeUnavailable,
		model.CodeDeadlineExceeded:
		return true
	}
	return false
}

// putRecords sends the pieces that could be read in one call.
func (r *restoring) putRecords(ctx context.Context, class storageClass, pieces []*piece) error {
	m := &messages.RestoreRecords{Name: r.uploadName}
	bytes := 0
	pieces = slices.DeleteFunc(slices.Clone(pieces), func(p *piece) bool { return p.err != nil })
	for _, p := range pieces {
		row := p.entry.GetFile().Attributes
		rule := encoding.For(r.rules[p.entry.Tenant], p.entry.Path)
		record := &messages.RestoreRecords_Record{
			Part: partOf(p.entry, p.record), Tenant: p.entry.Tenant, Encoding: p.record.Encoding,
			Piece: &messages.LinkPiece{Body: p.body, Crc32C: backups.Checksum(p.body)},
			File:  &messages.FileRow{Tier: row.Tier, SizeBytes: row.SizeBytes, Encryption: row.Encryption},
			Rule:  &messages.EncodingRule{Compress: rule.GetCompress(), Erasure: class.erasure},
		}
		m.Records = append(m.Records, record)
		bytes += len(p.body)
	}
	if bytes == 0 {
		return nil
	}
	answer, err := call(ctx, r.client, &messages.BackupCall{Kind: &messages.BackupCall_Store{Store: m}}, bytes)
	if err != nil || len(answer.Pieces) != len(pieces) {
		return cmp.Or(err, errAnswer)
	}
	for i, outcome := range answer.Pieces {
		if outcome.Error != "" {
			pieces[i].err = errors.New(outcome.Error)
		}
	}
	return nil
}
