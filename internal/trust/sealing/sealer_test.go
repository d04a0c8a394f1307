package sealing

import (
	"bytes"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestSeal_ConcurrentFirstUsesAgreeOnOneKey(t *testing.T) {
	r := newRig(t)
	var sealed [8][]byte
	var all sync.WaitGroup
	for i := range sealed {
		all.Go(func() { sealed[i], _ = r.at(i%4).Seal(t.Context(), "session", []byte("x")) })
	}
	all.Wait()
	require.Len(t, keyRows(r.Last()), 1)
	for i, value := range sealed {
		_, err := r.at((i+1)%4).Open("session", value)
		require.NoError(t, err)
		assert.Len(t, r.at(i%4).file.all(), 1)
		assert.NotEqual(t, value[headerBytes:], sealed[(i+1)%8][headerBytes:])
	}
}

func TestOpen_RejectsAnyChangeAndAnotherPurpose(t *testing.T) {
	s := newRig(t).at(0)
	sealed, err := s.Seal(t.Context(), "session", []byte("x"))
	require.NoError(t, err)
	_, err = s.Open("other", sealed)
	require.ErrorIs(t, err, errInvalid)
	for i := range sealed {
		flipped := bytes.Clone(sealed)
		flipped[i] ^= 1
		for _, forged := range [][]byte{flipped, sealed[:i]} {
			_, err = s.Open("session", forged)
			require.ErrorIs(t, err, errInvalid)
		}
	}
}

func TestSeal_NeedsAMajorityOfVotersAndSurvivesTheLossOfItsCreator(t *testing.T) {
	r := newRig(t)
	r.nodes[1].down.Store(true)
	r.nodes[2].down.Store(true)
	_, err := r.at(0).Seal(t.Context(), "session", nil)
	require.ErrorContains(t, err, "a majority")
	r.nodes[1].down.Store(false)
	r.put(r.sealKey(1))

	require.NoError(t, CheckFile(r.at(0).cfg.DataDir))
	require.NoError(t, os.WriteFile(r.file(0), []byte("1 00\n"), 0o600))
	require.ErrorContains(t, CheckFile(r.at(0).cfg.DataDir), "damaged")
	r.start(0, r.at(0).cfg.DataDir)
	r.start(1, r.at(1).cfg.DataDir)
	r.start(3, t.TempDir())
	r.maintain(0)
	r.allOpen(1)
	require.NoError(t, CheckFile(r.at(0).cfg.DataDir))
}

func TestGet_NeedsACheckedMembership(t *testing.T) {
	r := newRig(t)
	id := r.sealKey(1).GetKey().SealedSecret[:idBytes]
	r.nodes[3].left.Store(true)
	r.nodes[1].stale.Store(true)
	for from, to := range map[int]model.NodeID{3: "0", 2: "1"} {
		secret, err := r.nodes[from].CallNode(t.Context(), to, getService, id)
		require.Error(t, err)
		assert.Empty(t, secret)
	}
}

func TestKeyring_WrapsTheKeyAndReplacesTheFiles(t *testing.T) {
	r := newRig(t)
	r.put(r.sealKey(1))
	k := r.at(0).file.all()[newest(r.Last()).Id]
	for version := uint64(2); version < 4; version++ {
		logged, err := proto.Marshal(newest(r.Last()))
		require.NoError(t, err)
		require.NotContains(t, string(logged), string(k[:]))
		r.active.Store(version)
		r.maintain(0)
		r.oldest.Store(version)
		r.maintain(0)
		r.allOpen(1)
	}
	r.oldest.Store(9)
	_, err := r.at(0).Rotate(t.Context())
	require.ErrorContains(t, err, "not in the keyring", "a node without the keyring must not fall back to a file")
	for i := range r.nodes {
		assert.NoFileExists(t, r.file(i))
	}
}

func TestLostKey_IsReportedAndReplacedAndMayComeBack(t *testing.T) {
	r := newRig(t)
	r.put(r.sealKey(1))
	kept := r.at(3).cfg.DataDir
	for i := range r.nodes {
		r.start(i, t.TempDir())
	}
	_, err := r.at(0).Unseal(r.Last().ByID(1))
	assert.Equal(t, model.ReasonKeyMissing, model.ReasonOf(err))
	r.put(r.sealKey(2))
	r.allOpen(2)
	done, err := r.at(0).Rotate(t.Context())
	require.NoError(t, err)
	assert.Equal(t, Rotation{Key: "key-3", Sealed: 1, Unreadable: 1}, done)
	require.ErrorIs(t, r.at(0).Maintain(t.Context(), time.Unix(1, 0), true), errLost)
	assert.Contains(t, r.at(0).Warnings()[0].Text, "key k1")

	r.start(3, kept)
	r.maintain(0)
	r.allOpen(1)
	assert.Empty(t, r.at(0).Warnings())
}

func TestRotate_ResealsTheSecretOfAWebhook(t *testing.T) {
	r := newRig(t)
	sealed, err := r.at(0).Seal(t.Context(), access.WebhookPurpose("t", "w"), []byte("secret"))
	require.NoError(t, err)
	r.put(&messages.AccessRow{
		Tenant: "t", Name: "w", Id: 1, Kind: &messages.AccessRow_Webhook{Webhook: &messages.WebhookRow{Sealed: sealed}},
	})
	_, err = r.at(1).Rotate(t.Context())
	require.NoError(t, err)
	for i := range 3 {
		r.maintain(time.Duration(i) * keepUnused)
	}
	require.Len(t, keyRows(r.Last()), 1)
	r.allOpen(1)
}

func TestRotate_EndsSessionsAndResealsEvenALateRow(t *testing.T) {
	r := newRig(t)
	r.put(r.sealKey(1))
	late := r.sealKey(2)
	session, err := r.at(1).Seal(t.Context(), "session", nil)
	require.NoError(t, err)
	_, err = r.at(2).Rotate(t.Context())
	require.NoError(t, err)
	_, err = r.at(1).Open("session", session)
	require.ErrorIs(t, err, errInvalid)
	r.maintain(0)
	r.put(late)
	for i := range 5 {
		r.allOpen(1)
		r.allOpen(2)
		r.maintain(time.Duration(i+1) * keepUnused)
	}
	assert.Len(t, keyRows(r.Last()), 1)
	assert.Len(t, r.at(0).file.all(), 1)
}
