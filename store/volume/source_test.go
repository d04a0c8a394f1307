package volume

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/internal/storetest"
	"tiercel/store/vfs"
)

// sealedSource is a whole copy of volume 5: its bytes and what they hold.
type sealedSource struct {
	bytes     []byte
	digest    []byte
	recs      []Record
	placed    []Placed
	alongside bool // a copy is replaced by one that was fetched alongside it
}

// newSource seals a volume that was reopened once, so that it has two generations.
func newSource(t *testing.T) *sealedSource {
	t.Helper()
	fsys := newVolumeFS(t)
	v := openVolumes(t, fsys)
	w, err := v.Create(1, 5, 1, 1, model.Fragment{})
	require.NoError(t, err)
	s := &sealedSource{recs: records(100, 5000, 10, 70_000)}
	s.placed = mustAppend(t, w, s.recs)
	w, err = v.Reopen(5, 2, 1, w.End())
	require.NoError(t, err)
	more := records(300, 9000)
	s.recs, s.placed = append(s.recs, more...), append(s.placed, mustAppend(t, w, more)...)
	end, err := v.Fence(5)
	require.NoError(t, err)
	s.digest, err = v.Seal(5, end)
	require.NoError(t, err)
	s.bytes, err = vfs.ReadFile(fsys, volName(1, 5), 1<<20)
	require.NoError(t, err)
	require.Len(t, s.bytes, int(end))
	return s
}

func newVolumeFS(t *testing.T) *vfs.MemFS {
	t.Helper()
	fsys := vfs.NewMemFS(1)
	require.NoError(t, fsys.MkdirAll(files.TmpDir))
	return fsys
}

func (s *sealedSource) end() uint64 { return uint64(len(s.bytes)) }

// settle does what a worker does for an order of replica generation 7, from
// whatever it finds.
func (s *sealedSource) settle(v *Store) error {
	state, here := v.State(5)
	anew := !here || state.Broken || state.Generation != 2
	if here && !anew && state.ReplicaGen < 7 {
		if err := v.Adopt(5, 2, 7); err != nil {
			return err
		}
	}
	if !anew {
		if _, err := v.Trim(5, s.end()); err != nil {
			return err
		}
		if err := s.fill(v); err != nil {
			return err
		}
		_, err := v.Settle(5, s.end(), s.digest)
		if model.CodeOf(err) != model.CodeCorrupt {
			return err
		}
	}
	state, here = v.State(5)
	if here && s.alongside {
		return s.replace(v)
	}
	if here {
		if err := v.SetAside(5, state.ReplicaGen, "it has other bytes"); err != nil {
			return err
		}
	}
	if err := v.Receive(1, 5, 2, 7, model.Fragment{}); err != nil {
		return err
	}
	if err := s.fill(v); err != nil {
		return err
	}
	_, err := v.Settle(5, s.end(), s.digest)
	return err
}

func (s *sealedSource) replace(v *Store) error {
	r, err := v.Replace(1, 5, 2, 7, model.Fragment{})
	if err != nil {
		return err
	}
	for at := uint64(DataStart); at < s.end(); at += 20_001 {
		if err := r.Fill(at, s.bytes[at:min(at+20_001, s.end())]); err != nil {
			return err
		}
	}
	_, err = r.Finish(s.digest, "it has other bytes")
	return err
}

// fill fetches what is missing, in pieces that end within records.
func (s *sealedSource) fill(v *Store) error {
	for {
		state, _ := v.State(5)
		if state.End >= s.end() {
			return nil
		}
		if err := v.Fill(5, state.End, s.bytes[state.End:min(state.End+20_001, s.end())]); err != nil {
			return err
		}
	}
}

// checkWhole checks that a copy reported as sealed has exactly the expected bytes, and that any other copy can be
// completed by resuming the transfer.
func (s *sealedSource) checkWhole(t *testing.T, fsys *vfs.MemFS) (after *vfs.MemFS) {
	t.Helper()
	v := openVolumes(t, fsys)
	if state, here := v.State(5); here && state.Sealed && state.ReplicaGen == 7 {
		s.checkBytes(t, fsys)
	}
	require.NoError(t, s.settle(v))
	s.checkBytes(t, fsys)
	after = fsys.Crash(storetest.Rand(1), true)
	v = openVolumes(t, after)
	state, _ := v.State(5)
	assert.True(t, state.Sealed && state.Fenced)
	assert.Empty(t, state.Damage)
	assert.EqualValues(t, 7, state.ReplicaGen)
	assert.Equal(t, s.end(), state.End)
	assertReadable(t, v, 5, s.recs, s.placed)
	return after
}

func (s *sealedSource) checkBytes(t *testing.T, fsys *vfs.MemFS) {
	t.Helper()
	got, err := vfs.ReadFile(fsys, volName(1, 5), 1<<20)
	require.NoError(t, err)
	storetest.EqualBytes(t, s.bytes, got, "volume 5")
}

// olderCopy leaves a copy of replica generation 3 with the first bytes of the source
// and, if it is other, with a byte that was not written so, sealed.
func (s *sealedSource) olderCopy(fsys *vfs.MemFS, bytes int, other bool) error {
	if err := fsys.MkdirAll(files.TmpDir); err != nil {
		return err
	}
	v, _, err := Open(fsys, Options{})
	if err != nil {
		return err
	}
	if err := v.Receive(1, 5, 2, 3, model.Fragment{}); err != nil {
		return err
	}
	p := append([]byte(nil), s.bytes[DataStart:bytes]...)
	if other {
		changeSession(p)
	}
	if err := v.Fill(5, DataStart, p); err != nil {
		return err
	}
	if other {
		_, err = v.Settle(5, uint64(bytes), nil)
	}
	return err
}

// changeSession turns a record into another intact one.
func changeSession(record []byte) {
	h, _ := decodeHeader(record)
	h.raw[32] ^= 1
	le.PutUint32(h.raw[recordCRCOffset:], headerCRC(h.raw))
}
