package links

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/download"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// The id of a release relies on the SHA-256 of its files, so a cluster stores no SHA-256 on its peer's word.

// errHashing means that a call has used its time for hashing, and must be repeated.
var errHashing = errors.New("the content is being hashed")

// busy is the verdict that makes a driver repeat its call.
var busy = []byte{byte(messages.LinkVerdict_LINK_BUSY)}

// hasHash reports whether content has a SHA-256, or none is stated.
func hasHash(content, stated []byte) bool {
	return len(stated) == 0 || sha256.Sum256(content) == [sha256.Size]byte(stated)
}

// verifyParts checks the SHA-256 of a file, if its entry has one. It discards parts that have another.
func (s *Service) verifyParts(ctx context.Context, u upload, parts multipart.Parts) error {
	stated := u.entry.Row.Digests.GetSha256()
	if len(stated) == 0 {
		return nil
	}
	sources := make([]*download.Source, len(parts))
	until := s.cfg.Env.Now().Add(stepsFor)
	for i, p := range parts {
		sources[i] = &download.Source{
			Gateway: s.cfg.Cluster, Tenant: u.Tenant, Path: u.Name + p.Path, Part: u.Ref(p.Path), Row: p.Row,
		}
	}
	switch sum, _, err := s.hashes.Sum(ctx, func() bool { return s.cfg.Env.Now().After(until) }, sources...); {
	case errors.Is(err, download.ErrVersionGone):
		return multipart.ErrReplaced
	// These errors say nothing about the parts, which stay. After any other, the parts are discarded, or each further
	// try would fail on them again.
	case err != nil && (ctx.Err() != nil || model.CodeOf(err) == model.CodeNoMaster):
		return err
	case err != nil:
		if err := u.Abort(ctx); err != nil {
			return err
		}
		return conflict("its parts cannot be read, and will be sent again: %s", reason(err))
	case sum == nil:
		return errHashing
	case !bytes.Equal(sum, stated):
		if err := u.Abort(ctx); err != nil {
			return err
		}
		return conflict("its parts have another SHA-256, and will be sent again")
	}
	return nil
}

// hashReusable hashes the plain files that an offered release can share, and reports whether the offer should be
// repeated. After an error, these files are sent instead.
func (s *Service) hashReusable(ctx context.Context, tenant string, offer []*messages.LinkEntry, verdicts []byte) bool {
	var dir string
	var paths []string
	for i, in := range offer[:min(len(offer), len(verdicts))] {
		place, _ := release.Parse(in.Path)
		// HashFiles takes one directory, so only the files in that of the first match are hashed.
		if place.Kind == release.KindFile && verdicts[i] == byte(messages.LinkVerdict_LINK_REUSE) &&
			place.Directory == cmp.Or(dir, place.Directory) {
			dir = place.Directory
			paths = append(paths, place.Directory+place.Relative)
		}
	}
	service := releases.Service{Store: s.cfg.Cluster, Tenant: tenant, Env: s.cfg.Env, Hashes: &s.hashes}
	hashed, err := service.HashFiles(ctx, dir, "", paths, stepsFor)
	// Without progress the offer is not repeated, so the driver cannot loop for ever.
	return hashed > 0 && err == nil
}
