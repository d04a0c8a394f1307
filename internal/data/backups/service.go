package backups

import (
	"context"
	"hash/crc32"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/download"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	// MaxCallBytes limits the content of one call, and model.MaxBatchGroupItems its records. The largest record fits.
	MaxCallBytes = model.MaxExtentBytes + 1<<20
	readers      = 8               // of one call
	hashFor      = 2 * time.Second // in one call
)

// Cluster is what the service needs of its node (internal/data/edge).
type Cluster interface {
	download.Gateway
	messages.Querier
	Ask(context.Context, messages.Headed) (messages.Answer, error)
	ReadBody(context.Context, *messages.Extent) ([]byte, error)
	HoldsKey(ctx context.Context, id uint64) error
	EncodingRules(ctx context.Context, tenant string) ([]*messages.EncodingRule, error)
	PutRecords(context.Context, *messages.RestoreRecords) ([]*messages.LinkPiece, error)
	Restore(context.Context, *messages.Restore) (*messages.CommandResult, error)
}

// Service is safe for concurrent use.
type Service struct {
	Cluster Cluster
	Env     env.Env
	hashes  download.Hashes
}

var errInvalid error = model.Errorf(model.CodeInvalidArgument, "backup", "the call is malformed or too large")

// Serve answers a call. Its sender must have all rights in the cluster.
func (s *Service) Serve(ctx context.Context, call *messages.BackupCall) (_ *messages.BackupAnswer, err error) {
	answer := &messages.BackupAnswer{}
	switch k := call.Kind.(type) {
	case *messages.BackupCall_Read:
		answer.Pieces, err = s.read(ctx, k.Read.Extents)
	// This ends the backup's pin on content. It has nothing to do with the releases of a directory.
	case *messages.BackupCall_Release:
		_, err = s.Cluster.Ask(ctx,
			&messages.ReleaseBackup{Id: k.Release.Id, AfterSeconds: k.Release.AfterSeconds, Saved: k.Release.Saved})
	case *messages.BackupCall_CheckKeys:
		err = s.checkKeys(ctx, k.CheckKeys.Keys)
	case *messages.BackupCall_RulesOf:
		answer.Rules, err = s.Cluster.EncodingRules(ctx, k.RulesOf)
	case *messages.BackupCall_Store:
		answer.Pieces, err = s.store(ctx, k.Store)
	case *messages.BackupCall_Hash:
		answer.Unfinished, err = s.hash(ctx, k.Hash)
	case *messages.BackupCall_Restore:
		switch k.Restore.Action {
		// Only hash may log a SHA-256, after this node has computed it. A caller could claim any.
		case messages.Restore_HASH: // ids of releases rely on these hashes
			return nil, errInvalid
		case messages.Restore_INSTALL:
			answer.Result, err = s.install(ctx, k.Restore)
		default:
			answer.Result, err = s.Cluster.Restore(ctx, k.Restore)
		}
	default:
		err = errInvalid
	}
	return answer, err
}

// read returns the body of each extent, or why it is unreadable.
func (s *Service) read(ctx context.Context, extents []*messages.Extent) ([]*messages.LinkPiece, error) {
	var total uint64
	for i, e := range extents {
		// The caller chooses the sizes. min keeps the sum from overflowing.
		total += min(e.BodyBytes, MaxCallBytes+1)
		if total > MaxCallBytes || i == model.MaxBatchGroupItems {
			return nil, errInvalid
		}
	}
	pieces := make([]*messages.LinkPiece, len(extents))
	var waits []func()
	for first := range min(readers, len(extents)) {
		waits = append(waits, s.Env.Go(func() {
			away := map[uint64]error{} // volumes that cannot be reached; each is waited for once
			for i := first; i < len(extents); i += readers {
				p := &messages.LinkPiece{}
				err := away[extents[i].Volume]
				if err == nil {
					p.Body, err = s.Cluster.ReadBody(ctx, extents[i])
				}
				if model.CodeOf(err) == model.CodeUnavailable {
					away[extents[i].Volume] = err
				}
				p.Error = messages.FromError(err).GetMessage()
				p.Crc32C = Checksum(p.Body)
				pieces[i] = p
			}
		}))
	}
	for _, wait := range waits {
		wait()
	}
	return pieces, nil
}

// Checksum returns the CRC-32C that protects a body between the node and the program.
func Checksum(body []byte) uint32 { return crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)) }

func (s *Service) checkKeys(ctx context.Context, keys []*messages.KeyVersion) error {
	for _, v := range keys {
		if s.Cluster.HoldsKey(ctx, v.Id) != nil {
			return model.Errorf(model.CodeInvalidArgument, "restore",
				"the backup needs version %d of the key %q (fingerprint %v), which this node lacks; "+
					"start all nodes with the keyring of the saved cluster", v.Version, v.Name, model.KeyID(v.Id))
		}
	}
	return nil
}

func (s *Service) store(ctx context.Context, m *messages.RestoreRecords) ([]*messages.LinkPiece, error) {
	total := 0
	for _, r := range m.Records {
		body := r.Piece.GetBody()
		// A compressed record counts with the size of its content.
		total += max(len(body), int(r.Encoding.GetContentBytes()))
		if total > MaxCallBytes || len(body) == 0 {
			return nil, errInvalid
		}
		if Checksum(body) != r.Piece.Crc32C {
			return nil, model.Errorf(model.CodeUnavailable, "restore", "a record was damaged on the way; try again")
		}
	}
	return s.Cluster.PutRecords(ctx, m)
}

// hash continues to compute the SHA-256 of a part, and logs it once it is complete.
func (s *Service) hash(ctx context.Context, ref *messages.MultipartRef) (unfinished bool, _ error) {
	// Look up one part with a listing: it is the first after its own name without the last character, unless another
	// name differs only there.
	page, err := messages.Ask(ctx, s.Cluster, messages.RestoreTenant, &messages.PartsQuery{
		Upload: ref, After: ref.Part[:max(len(ref.Part), 1)-1], Limit: 1, // the names are hashes of one length
	})
	switch {
	case err != nil:
		return false, err
	case len(page.Parts) == 0 || page.Parts[0].Path != ref.Part:
		return false, errInvalid
	// The hash is logged already, by an earlier call or together with the part.
	case len(page.Parts[0].Row.SHA256()) > 0:
		return false, nil
	}
	row := page.Parts[0].Row
	until := s.Env.Now().Add(hashFor)
	sum, _, err := s.hashes.Sum(ctx, func() bool { return s.Env.Now().After(until) }, &download.Source{
		Gateway: s.Cluster, Tenant: messages.RestoreTenant, Path: ref.Label(), Part: ref, Row: row,
	})
	// The time is up, or a read has failed. The caller repeats the call, and s.hashes continues where it has stopped.
	if sum == nil {
		return true, err
	}
	// The prefix is only there because the catalog requires a valid one.
	_, err = s.Cluster.Restore(ctx, &messages.Restore{
		Action: messages.Restore_HASH, Name: ref.Name, Prefix: "/",
		Hash: &messages.FileHash{Path: ref.Part, Version: row.Version, Sha256: sum},
	})
	return false, err
}
