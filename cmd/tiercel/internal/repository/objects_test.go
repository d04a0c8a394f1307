package repository

import (
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/target"
	"tiercel/messages"
)

func TestObject_IsDamagedUnlessItHasTheDocumentedForm(t *testing.T) {
	version := binary.BigEndian.AppendUint32(nil, model.BackupFormat.Oldest)
	summed := func(parts ...[]byte) []byte {
		data := slices.Concat(parts...)
		return append(data, salted(nil, data)...)
	}
	key := []byte("key")
	signed, err := encodeObject(&messages.PackList{}, key)
	require.NoError(t, err)
	for name, c := range map[string]struct {
		data, key []byte
		damaged   bool
	}{
		"an empty message":             {summed([]byte(magic), version), nil, false},
		"it ends after its magic":      {summed([]byte(magic)), nil, true},
		"another magic":                {summed([]byte("TIERCELX"), version), nil, true},
		"a wrong checksum":             {slices.Concat([]byte(magic), version, make([]byte, 32)), nil, true},
		"a malformed message":          {summed([]byte(magic), version, []byte{0xff}), nil, true},
		"it is signed with the key":    {signed, key, false},
		"it is signed with another":    {signed, []byte("other"), true},
		"the reader has no key for it": {signed, nil, false},
	} {
		err := decodeObject("x", c.data, &messages.PackList{}, c.key)
		assert.Equal(t, c.damaged, err != nil, name)
		assert.Equal(t, c.damaged, isDamage(err), name)
	}
}

func TestObject_OfAnImpossibleSizeIsDamagedWithoutARequest(t *testing.T) {
	s := emptyShelf(t)
	s.failOn("read ")
	for bytes, damaged := range map[int64]bool{0: true, 1: false, maxObjectBytes + 1: true} {
		err := s.repository().get(t.Context(), target.Object{Name: "x", Bytes: bytes}, &messages.PackList{})
		assert.Equal(t, damaged, isDamage(err), bytes)
	}
}

func TestObject_ThatCannotBeReadBlamesTheTargetUnlessItIsDamaged(t *testing.T) {
	for want, cause := range map[string]error{
		"cannot read x from TARGET: unreachable": errors.New("unreachable"),
		damage("x").Error():                      damage("x"),
	} {
		r := newRig(t, nil).with(func(string, func() error) error { return cause }).repository()
		assert.EqualError(t, r.read(t.Context(), "x", nil, 0), want)
	}
}
