package erasure

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"tiercel/cluster/model"
)

// Holder is a node with one fragment of a record.
type Holder struct {
	Node     string
	Fragment int
}

// Piece is a range of whole blocks of one fragment, which its holder has verified.
type Piece struct {
	Data      []byte
	Damaged   []uint32 // the stripes whose block in Data is not valid
	Checksums []byte   // Checksums.Blocks of the record
}

// source is the state of a holder in one Read.
type source struct {
	Holder
	asked, awaited, late bool
	err                  error
	damaged              bool
}

// stripe has the blocks that a Read needs of one stripe, and those that it has.
type stripe struct {
	wanted, present set
	blocks          [][]byte
}

// Read collects the pieces for a range of one record. The caller asks holders from Candidates for the bytes in Range,
// and passes their answers to Deliver, until the read is Done. Each holder is asked at most once. A Read is not safe
// for concurrent use, except for the Append methods.
type Read struct {
	layout
	sources   []source
	first     int // number of rows[0]
	rows      []stripe
	wanted    set // in any stripe
	checksums []byte
}

func newRead(s model.Scheme, bodyBytes uint64, holders []Holder) *Read {
	r := &Read{layout: layoutOf(s, int(bodyBytes)), sources: make([]source, len(holders))}
	for i, h := range holders {
		// A holder with an invalid fragment number counts as asked, so it never becomes a candidate.
		r.sources[i] = source{Holder: h, asked: !model.Fragment{Scheme: s, Index: h.Fragment}.Valid()}
	}
	return r
}

// NewRead begins to read the bytes [from, to) of a body, which must have them.
func NewRead(s model.Scheme, bodyBytes uint64, holders []Holder, from, to uint64) *Read {
	r := newRead(s, bodyBytes, holders)
	for at := int(from); at < int(to); {
		number, fragment, within := r.locate(at)
		r.want(number, fragment)
		at += r.blockBytes(number) - within
	}
	return r
}

// NewRebuild begins to read the blocks of a fragment that cover its bytes [from, to).
func NewRebuild(f model.Fragment, bodyBytes uint64, holders []Holder, from, to uint64) *Read {
	r := newRead(f.Scheme, bodyBytes, holders)
	for number := int(from / BlockBytes); number*BlockBytes < int(to); number++ {
		r.want(number, f.Index)
	}
	return r
}

func (r *Read) want(number, fragment int) {
	if len(r.rows) == 0 {
		r.first = number
	}
	if number == r.first+len(r.rows) {
		r.rows = append(r.rows, stripe{blocks: make([][]byte, r.scheme.Fragments())})
	}
	r.rows[number-r.first].wanted |= 1 << fragment
	r.wanted |= 1 << fragment
}

// Range returns the bytes [from, to) of its fragment that each holder is asked for.
func (r *Read) Range() (from, to uint64) {
	return uint64(r.first * BlockBytes), uint64(min((r.first+len(r.rows))*BlockBytes, r.fragmentBytes))
}

// enough reports whether s has k fragments, from which any other can be reconstructed.
func (r *Read) enough(s set) bool { return bits.OnesCount32(uint32(s)) >= r.scheme.Data() }

func (r *Read) fragments(of func(*source) bool) (s set) {
	for i := range r.sources {
		if of(&r.sources[i]) {
			s |= 1 << r.sources[i].Fragment
		}
	}
	return s
}

// lacking returns the fragments that would help if the expected ones arrive, and which of them are wanted. A stripe is
// satisfied by all its wanted blocks, or by any k blocks. useful is 0 if all stripes are satisfied.
func (r *Read) lacking(expected set) (useful, wanted set) {
	for _, row := range r.rows {
		if have := row.present | expected; row.wanted&^have != 0 && !r.enough(have) {
			useful = useful | ^have
			wanted = wanted | row.wanted&^have
		}
	}
	return useful, wanted
}

// Candidates returns the indexes of the holders of which one more should be asked now, in order. If fewer than k
// fragments are wanted and trusted holders have them, it returns only those.
func (r *Read) Candidates(trusted func(holder int) bool) []int {
	// A holder that was asked is expected to deliver, unless it is late.
	useful, wanted := r.lacking(r.fragments(func(s *source) bool { return s.awaited && !s.late }))
	var all, direct []int
	unserved := wanted
	for i, s := range r.sources {
		if s.asked || !useful.has(s.Fragment) {
			continue
		}
		if all = append(all, i); wanted.has(s.Fragment) && trusted(i) {
			direct = append(direct, i)
			unserved = unserved &^ (1 << s.Fragment)
		}
	}
	// Reading fewer than k fragments directly transfers less than a reconstruction. If k are wanted, any k cost the
	// same, so the caller may choose among all holders.
	if unserved == 0 && !r.enough(r.wanted) {
		return direct
	}
	return all
}

// Ask records that a holder is being asked.
func (r *Read) Ask(holder int) {
	r.sources[holder].asked = true
	r.sources[holder].awaited = true
}

// Asked reports whether a holder has been asked.
func (r *Read) Asked(holder int) bool { return r.sources[holder].asked }

// Late makes Candidates return substitutes for a holder. Its answer is still accepted.
func (r *Read) Late(holder int) { r.sources[holder].late = true }

// Deliver takes the answer of a holder: a piece, which must not change afterwards, or an error.
func (r *Read) Deliver(holder int, p Piece, err error) {
	s := &r.sources[holder]
	from, to := r.Range()
	if err == nil && (len(p.Data) != int(to-from) || len(p.Checksums) != 4*r.stripes*r.scheme.Fragments()) {
		err = model.Errorf(model.CodeCorrupt, "read", "%s sent a piece of the wrong size", s.Node)
	}
	s.asked = true
	s.awaited = false
	s.err = err
	// A piece with damaged blocks marks its holder as damaged, but its other blocks are still used.
	if s.damaged = len(p.Damaged) > 0 || model.CodeOf(err) == model.CodeCorrupt; err != nil {
		return
	}
	// Every holder has the checksums of all fragments, so those of any piece serve.
	r.checksums = slices.Clone(p.Checksums)
	for i := range r.rows {
		if !slices.Contains(p.Damaged, uint32(r.first+i)) {
			r.rows[i].blocks[s.Fragment] = p.Data[i*BlockBytes:][:r.blockBytes(r.first+i)]
			r.rows[i].present |= 1 << s.Fragment
		}
	}
}

// Done reports whether the read has enough blocks, or no holder is left that could help.
func (r *Read) Done() bool {
	useful, _ := r.lacking(0)
	return !slices.ContainsFunc(r.sources, func(s source) bool {
		return (!s.asked || s.awaited) && useful.has(s.Fragment)
	})
}

// Finish reconstructs and verifies the missing blocks of a read that is Done.
//
// Errors: corrupt if too many blocks of a stripe are damaged; unavailable, with the detail "workers", if holders that
// failed for another reason might have enough.
func (r *Read) Finish() error {
	return r.FinishIn(func(bytes int) []byte { return make([]byte, bytes) })
}

// FinishIn is Finish with the caller's memory. allocate returns a buffer with at least that capacity.
func (r *Read) FinishIn(allocate func(bytes int) []byte) error {
	if useful, _ := r.lacking(0); useful != 0 {
		return r.failure()
	}
	from, to := r.Range()
	rebuilt := make([][]byte, r.scheme.Fragments())
	for i, row := range r.rows {
		if missing := row.wanted &^ row.present; missing != 0 {
			for fragment := range rebuilt {
				if !missing.has(fragment) {
					continue
				}
				if rebuilt[fragment] == nil {
					rebuilt[fragment] = allocate(int(to - from))
				}
				row.blocks[fragment] = rebuilt[fragment][i*BlockBytes : i*BlockBytes] // the library fills its capacity
			}
			if err := r.reconstruct(row.blocks, missing, r.first+i, r.checksums); err != nil {
				return err
			}
		}
		for fragment := range row.blocks {
			if !row.wanted.has(fragment) {
				row.blocks[fragment] = nil // frees its piece
			}
		}
	}
	return nil
}

// Wants reports whether the read keeps pieces of a fragment after Finish.
func (r *Read) Wants(fragment int) bool { return r.wanted.has(fragment) }

// HeldBytes returns about how much memory the read keeps after Finish.
func (r *Read) HeldBytes() int {
	from, to := r.Range()
	return bits.OnesCount32(uint32(r.wanted))*int(to-from) + len(r.checksums)
}

func (r *Read) failure() error {
	var damaged, away []string
	var causes []error
	for _, s := range r.sources {
		if s.damaged {
			damaged = append(damaged, s.Node)
		} else if s.err != nil {
			away = append(away, s.Node)
			causes = append(causes, fmt.Errorf("%s: %w", s.Node, s.err))
		}
	}
	// Report corruption only if some stripe would lack blocks even with all the holders that failed for another reason.
	mayReturn := r.fragments(func(s *source) bool { return s.err != nil && !s.damaged })
	if useful, _ := r.lacking(mayReturn); useful != 0 && len(damaged) > 0 {
		return model.Errorf(model.CodeCorrupt, "read",
			"a piece of the file has more damaged fragments than %s can restore (on %s); "+
				"delete the file or store it again", r.scheme, strings.Join(damaged, ", "))
	}
	err := model.Errorf(model.CodeUnavailable, "read", "a piece of the file needs %d of its %d fragments, and ",
		r.scheme.Data(), r.scheme.Fragments())
	if len(away) == 0 {
		err.Message += "too few workers have one"
		return err
	}
	err.Message += strings.Join(away, ", ") + " cannot be read now; it can be read again when enough of them are back"
	err.Err = errors.Join(causes...)
	return err.With("workers", strings.Join(away, ","))
}

// Run asks the holders one after the other, in order, and calls Finish.
func (r *Read) Run(fetch func(h Holder, from, to uint64) (Piece, error)) error {
	from, to := r.Range()
	for !r.Done() {
		i := r.Candidates(func(int) bool { return true })[0]
		piece, err := fetch(r.sources[i].Holder, from, to)
		r.Deliver(i, piece, err)
	}
	return r.Finish()
}

// Append appends the bytes [from, to) of the body to dst, after Finish. They must be within the range of NewRead.
func (r *Read) Append(dst []byte, from, to uint64) []byte {
	dst = slices.Grow(dst, int(to-from))
	r.Each(from, to, func(block []byte) { dst = append(dst, block...) })
	return dst
}

// Each is Append without the copy. It passes the bytes to use in order, in the memory of the fragments.
func (r *Read) Each(from, to uint64, use func([]byte)) {
	for at := int(from); at < int(to); {
		number, fragment, within := r.locate(at)
		block := r.rows[number-r.first].blocks[fragment][within:]
		use(block[:min(len(block), int(to)-at)])
		at += len(block)
	}
}

// AppendFragment appends the blocks of NewRebuild to dst, after Finish.
func (r *Read) AppendFragment(dst []byte) []byte {
	from, to := r.Range()
	dst = slices.Grow(dst, int(to-from))
	for _, row := range r.rows {
		// A rebuild wants exactly one fragment, whose number is that of the only set bit.
		dst = append(dst, row.blocks[bits.TrailingZeros32(uint32(row.wanted))]...)
	}
	return dst
}
