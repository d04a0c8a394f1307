package fsck

import (
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/erasure"
	"tiercel/store/volume"
)

func TestCheck_VerifiesFragmentsAndEncryptedBodiesWithoutKeys(t *testing.T) {
	r, scheme, body := newRig(t), model.SchemeOf(2, 2), []byte("first half|second half")
	r.do(&messages.Command{Kind: &messages.Command_SetLicense{SetLicense: &messages.SetLicense{
		License: &messages.LicenseRow{Id: "l", Customer: "a test", Level: "enterprise", IssuedUnixMs: 1,
			ExpiresUnixMs: 99},
		AtUnixMs: 1,
	}}})
	id := r.do(&messages.Command{Kind: &messages.Command_CreateVolume{CreateVolume: &messages.CreateVolume{
		Tier: 1, Members: []string{"a", string(r.dir.Identity().NodeID), "c", "d"}, Erasure: uint32(scheme),
	}}}).Id
	fragments := [][]byte{make([]byte, 11), make([]byte, 11), make([]byte, 11), make([]byte, 11)}
	sums, err := erasure.Encode(scheme, body, fragments)
	require.NoError(t, err)
	r.writers[id], err = r.volumes.Create(1, model.VolumeID(id), 1, id+1, model.Fragment{Scheme: scheme, Index: 1})
	require.NoError(t, err)
	put := &messages.PutFile{File: &messages.FileAttributes{Tenant: "default", Path: "/f", Tier: 1, SizeBytes: 3 * 22}}
	encrypted := model.Encoding{ContentBytes: 22, CRC: 77, Key: 9}
	for _, rec := range []volume.Record{
		{Body: fragments[1], Coded: &sums}, {Body: fragments[1], Coded: &sums, Encoding: encrypted},
		{Body: []byte("a ciphertext that is longer"), Encoding: encrypted},
	} {
		in := id
		rec.Tenant, rec.Path = "default", "/f"
		if rec.Coded == nil {
			in = 1
		}
		at, err := r.writers[in].AppendBatch([]volume.Record{rec}, true)
		require.NoError(t, err)
		put.Extents = append(put.Extents, &messages.Extent{
			Volume: in, Generation: 1, Offset: at[0].Offset, RecordBytes: at[0].RecordBytes, BodyBytes: at[0].BodyBytes,
			HeaderCrc32C: at[0].HeaderCRC, Encoding: messages.EncodingOf(rec.Encoding),
		})
	}
	put.File.Crc32C = model.JoinChecksums(model.JoinChecksums(crc32.Checksum(body, castagnoli), 77, 22), 77, 22)
	r.do(&messages.Command{ProposedUnixMs: 1, Kind: &messages.Command_PutFile{PutFile: put}})
	r.stop(true)
	report := r.check(false)
	assert.True(t, report.Clean(), problems(report))
	assert.EqualValues(t, 3*22, report.CheckedBytes)
	flip(t, r.fs, "volumes/t1/4.vol", "second half")
	assert.Contains(t, problems(r.check(false)), "its fragment at byte 32 of volume 4 is damaged")
}
