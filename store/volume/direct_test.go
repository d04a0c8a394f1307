package volume

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/storetest"
	"tiercel/store/vfs"
)

// badDevice has one wrong byte in each file, which the page cache hides.
type badDevice struct {
	vfs.FS
	badOffset, readBytes int64
}

func (d *badDevice) OpenDirect(name string) (vfs.File, error) {
	f, err := d.FS.OpenDirect(name)
	return badDeviceFile{f, d}, err
}

type badDeviceFile struct {
	vfs.File
	device *badDevice
}

func (f badDeviceFile) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(p, offset)
	f.device.readBytes += int64(n)
	if i := f.device.badOffset - offset; i >= 0 && i < int64(n) {
		p[i] ^= 1
	}
	return n, err
}

func TestVolume_ThePageCacheHidesNoDamageFromVerification(t *testing.T) {
	for _, sealed := range []bool{false, true} {
		fsys := &badDevice{FS: newVolumeFS(t), badOffset: 3000}
		v := openVolumes(t, fsys)
		w, err := v.Create(model.TierCritical, 5, 1, 1, model.Fragment{})
		require.NoError(t, err)
		mustAppend(t, w, records(5000))
		if sealed {
			_, err = v.Seal(5, w.End())
			require.NoError(t, err)
		}
		assert.NotEmpty(t, checkCopy(t, v))
		storetest.AssertCode(t, model.CodeCorrupt, v.Scan(5, func(uint64, Record, Placed) error { return nil }))
		if !sealed {
			_, err = v.Seal(5, w.End())
			storetest.AssertCode(t, model.CodeCorrupt, err)
		}
		_, err = v.Settle(5, w.End(), nil)
		storetest.AssertCode(t, model.CodeCorrupt, err)

		r, err := v.Replace(model.TierCritical, 5, 1, 2, model.Fragment{})
		require.NoError(t, err)
		require.NoError(t, r.Fill(DataStart, []byte(storetest.Content(t, fsys, volName(1, 5))[DataStart:])))
		_, err = r.Finish(nil, "it is damaged")
		storetest.AssertCode(t, model.CodeCorrupt, err)
	}
}

func TestCheckCopy_SmallStepsReadEachByteOnce(t *testing.T) {
	fsys := &badDevice{FS: newVolumeFS(t), badOffset: -1}
	v := openVolumes(t, fsys)
	w, err := v.Create(model.TierCritical, 5, 1, 1, model.Fragment{})
	require.NoError(t, err)
	mustAppend(t, w, records(20_000, 20_000, 2<<20, 20_000))
	assert.Empty(t, checkCopy(t, v))
	assert.EqualValues(t, w.End()-DataStart, fsys.readBytes)
}
