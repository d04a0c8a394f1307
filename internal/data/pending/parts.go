package pending

import (
	"context"
	"crypto/sha256"
	"encoding"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"

	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

// Clients send parts in order, so each part continues the SHA-256 of its predecessor, on any node. Its row has the
// chaining value before it in metaBefore, and that after it as its checksum. The last part has the finished hash there.
// A completion reads only the parts that do not continue this chain. All parts but the last end at a block
// boundary, so no row holds content, which may have to be encrypted.
const (
	metaBefore     = model.MetaHidden + "sha256-before"
	chainAlgorithm = "SHA256-CHAIN"
	stateMagic     = "sha\x03" // begins the marshalled state; package hash keeps that format readable
)

// CompleteBytes is the memory that Objects.Complete may need.
const CompleteBytes = 1 << 20

// Layout says how an object is cut into parts.
type Layout struct {
	ID                   OID
	SizeBytes, PartBytes int64
}

func (l Layout) String() string { return fmt.Sprintf("%s-%d-%d", l.ID, l.SizeBytes, l.PartBytes) }

// ParseLayout is the inverse of String.
func ParseLayout(text string) (l Layout, err error) {
	var id string
	// Parts must be whole blocks of SHA-256, because the chaining value exists only at a block boundary.
	if _, err := fmt.Sscanf(text, "%64s-%d-%d", &id, &l.SizeBytes, &l.PartBytes); err != nil || l.SizeBytes < 0 ||
		l.SizeBytes > model.MaxContentBytes || l.PartBytes <= 0 || l.PartBytes%sha256.BlockSize != 0 ||
		l.Parts() > model.MaxComposeParts {
		return l, model.Errorf(model.CodeInvalidArgument, "upload", "use the URL that the LFS batch request returned")
	}
	l.ID, err = ParseOID(id)
	return l, err
}

// Parts returns the number of parts, which is at least 1.
// For an empty object, the division rounds towards zero.
func (l Layout) Parts() int64 { return (l.SizeBytes-1)/l.PartBytes + 1 }

// SizeOf returns the size of a part. The first has the number 1.
func (l Layout) SizeOf(part int64) int64 { return min(l.PartBytes, l.SizeBytes-(part-1)*l.PartBytes) }

func (o Objects) upload(l Layout) *multipart.Upload {
	name := sha256.Sum256([]byte(o.Area + l.String()))
	return &multipart.Upload{Store: o.Store, Tenant: o.Tenant, Name: "lfs" + hex.EncodeToString(name[:16])}
}

// begin finds or creates the upload of an object.
func (o Objects) begin(ctx context.Context, l Layout) (*multipart.Upload, error) {
	u := o.upload(l)
	if err := u.Find(ctx); !errors.Is(err, multipart.ErrNoUpload) {
		return u, err
	}
	status, err := o.Store.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	if err = o.Open(ctx); err != nil {
		return nil, err
	}
	req := &model.PutRequest{Path: o.Path(l.ID)}
	req.Placed, _ = o.Store.TierOf(status.GetCluster().GetTiers(), req.Path)
	_, err = u.Begin(ctx, multipart.Target{File: multipart.Attributes(req)})
	return u, retryIfEnded(err)
}

// PutPart stores a part. An object of one part needs no completion.
func (o Objects) PutPart(ctx context.Context, l Layout, part int64, content io.Reader) error {
	if l.Parts() == 1 {
		return o.Put(ctx, l.ID, l.SizeBytes, content)
	}
	u, err := o.begin(ctx, l)
	if err != nil {
		return err
	}
	before := chainingValue(sha256.New())
	if part > 1 {
		// Parts lists the names after the given one, so this finds the predecessor, if it has arrived.
		previous, _, err := u.Parts(ctx, multipart.PartName(int32(part-2)), 1)
		if err != nil {
			return retryIfEnded(err)
		}
		before = ""
		if len(previous) > 0 && previous[0].Path == multipart.PartName(int32(part-1)) {
			before = previous[0].Row.Digests.GetChecksum()
		}
	}
	req := &model.PutRequest{Size: l.SizeOf(part), Body: content}
	// Without the predecessor's value resume fails. The part is then stored unhashed, and the completion reads it.
	if sum, err := resume(before, (part-1)*l.PartBytes); err == nil {
		req.Meta = map[string]string{metaBefore: before}
		req.Digest = sum
		req.Late = func() model.Digests {
			return model.Digests{ChecksumAlgorithm: chainAlgorithm, Checksum: l.valueAfter(part, sum)}
		}
	}
	done, err := o.Reserve(ctx, req)
	if err == nil {
		defer done()
		_, err = u.PutPart(ctx, multipart.PartName(int32(part)), req)
	}
	if model.CodeOf(err) == model.CodeQuotaExceeded { // the next push sends all parts again
		_ = u.Abort(ctx) // or else it expires
	}
	return retryIfEnded(err)
}

// Complete makes an object of its parts. If they have another hash, it discards them.
func (o Objects) Complete(ctx context.Context, l Layout) error {
	u := o.upload(l)
	mismatch := error(nil)
	choose := func(file *messages.FileAttributes, parts multipart.Parts) (multipart.Parts, error) {
		if int64(len(parts)) != l.Parts() {
			return nil, model.Errorf(model.CodeConflict, "upload",
				"only %d of %d parts have arrived; push again", len(parts), l.Parts())
		}
		sum, err := o.hashParts(ctx, u, l, parts)
		if err != nil {
			return nil, err
		}
		// This drops the completion id that multipart has added. An object is found by its hash.
		file.Meta = nil
		file.Digests = messages.DigestsOf(model.Digests{SHA256: l.ID[:]})
		mismatch = l.ID.Verify(sum)
		return parts, mismatch
	}
	_, err := u.Complete(ctx, multipart.Completion{Path: o.Path(l.ID), Choose: choose})
	if mismatch != nil {
		_ = u.Abort(ctx) // or else it expires
	}
	return err
}

// Abort discards the parts of an object.
func (o Objects) Abort(ctx context.Context, l Layout) error { return o.upload(l).Abort(ctx) }

// hashParts returns the SHA-256 of all parts of an object.
func (o Objects) hashParts(ctx context.Context, u *multipart.Upload, l Layout, parts multipart.Parts) (OID, error) {
	value := chainingValue(sha256.New())
	for i, p := range parts {
		// The part was hashed from this very state, so its stored result is right without reading it.
		if p.Row.Meta[metaBefore] == value {
			value = p.Row.Digests.GetChecksum()
			continue
		}
		sum, err := resume(value, int64(i)*l.PartBytes)
		if err == nil {
			err = o.copyPart(ctx, sum, u.Ref(p.Path), p.Row)
		}
		if model.CodeOf(err) == model.CodeNotFound { // the part was stored again, or compaction has moved it
			err = multipart.ErrReplaced
		}
		if err != nil {
			return OID{}, err
		}
		value = l.valueAfter(int64(i+1), sum)
	}
	return ParseOID(value)
}

// copyPart writes the content of a part to sum.
func (o Objects) copyPart(ctx context.Context, sum hash.Hash, ref *messages.MultipartRef, row *messages.FileRow) error {
	extents, err := o.Store.PartExtents(ctx, o.Tenant, ref, row)
	var buf []byte
	var copied uint64
	for _, e := range extents {
		for at, size := uint64(0), e.ContentBytes(); at < size; at += CompleteBytes {
			if buf, err = o.Store.ReadExtent(ctx, e, at, min(at+CompleteBytes, size), buf[:0]); err != nil {
				return err
			}
			sum.Write(buf)
			copied += uint64(len(buf))
		}
	}
	if err == nil && copied != row.SizeBytes {
		return model.Errorf(model.CodeCorrupt, "upload",
			"the extents of a part hold %d bytes and its row says %d", copied, row.SizeBytes)
	}
	return err
}

func (l Layout) valueAfter(part int64, sum hash.Hash) string {
	if part == l.Parts() {
		return hex.EncodeToString(sum.Sum(nil))
	}
	return chainingValue(sum)
}

// chainingValue returns the state of a SHA-256 at a block boundary.
func chainingValue(sum hash.Hash) string {
	state, _ := sum.(encoding.BinaryMarshaler).MarshalBinary() // it never fails
	return hex.EncodeToString(state[len(stateMagic):][:sha256.Size])
}

// resume returns a SHA-256 that has a chaining value after so many bytes. It fails for an empty value.
func resume(value string, hashedBytes int64) (hash.Hash, error) {
	words, err := hex.DecodeString(value)
	// The marshalled state is the magic, the chaining value, the buffer of an incomplete block (empty), and the length.
	state := slices.Concat([]byte(stateMagic), words, make([]byte, sha256.BlockSize))
	state = binary.BigEndian.AppendUint64(state, uint64(hashedBytes))
	sum := sha256.New()
	if err != nil {
		return sum, err
	}
	return sum, sum.(encoding.BinaryUnmarshaler).UnmarshalBinary(state)
}
