package repository

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/keys"
	"tiercel/messages"
)

func TestPrepare_APartialRestoreUsesTheKeyOfAGuard(t *testing.T) {
	for _, c := range []struct {
		prefix  string
		byAdmin bool
		want    string
	}{{"/hr", true, "hr"}, {"/hr", false, "saved"}, {"", true, "saved"}} {
		r := &restoring{opt: RestoreOptions{Scope: Scope{Tenant: "t", Prefix: c.prefix}}}
		r.rules = map[string][]*messages.EncodingRule{
			"t": {{Prefix: "/hr/", Encrypt: true, KeyName: "hr", ByAdmin: c.byAdmin}},
		}
		row := &messages.FileRow{SizeBytes: 1, Encryption: keys.EncryptionWith("saved")}
		require.NoError(t, r.prepare(t.Context(), &item{BackupEntry: &messages.BackupEntry{
			Tenant: "t", Path: "/hr/a", Kind: &messages.BackupEntry_File{File: &messages.BackupFile{Attributes: row}},
		}}))
		assert.Equal(t, c.want, row.Encryption.KeyName, "%+v", c)
	}
}
