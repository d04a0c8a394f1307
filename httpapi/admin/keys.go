package admin

import (
	"encoding/base64"
	"unicode/utf8"

	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// KeysOf returns the live content by key.
func KeysOf(r *messages.ClusterStatusReply) *api.KeyAccount {
	account := keys.AccountOf(r)
	out := &api.KeyAccount{
		Keys: []api.KeyVersion{}, UnencryptedBytes: account.UnencryptedBytes,
		CustomerKeyBytes: account.CustomerKeyBytes,
	}
	for _, u := range account.Versions {
		v := api.KeyVersion{
			Name: u.Name, Version: int64(u.Version), Fingerprint: model.KeyID(u.Id).String(), State: string(u.State),
			ContentBytes: u.ContentBytes,
		}
		for _, pin := range u.Backups {
			v.BackupIDs = append(v.BackupIDs, pin.Id)
		}
		out.Keys = append(out.Keys, v)
	}
	return out
}

// Rewrite answers POST /cluster/rewrite.
func Rewrite(c *request.Call) error {
	if c.Env.Config.Node == nil {
		return request.NoRoute(c)
	}
	cursor, err := base64.RawURLEncoding.DecodeString(c.Params["cursor"])
	if err != nil || !utf8.Valid(cursor) {
		return parse.BadTarget("the cursor is not one of a rewrite; send next_cursor unchanged, or none to begin")
	}
	step, err := c.Env.Config.Node.Rewrite(c.Context(), string(cursor))
	if err != nil {
		return err
	}
	step.NextCursor = base64.RawURLEncoding.EncodeToString([]byte(step.NextCursor))
	return c.AnswerValue(step)
}

// RotateSealingKey answers POST /cluster/sealing-key.
func RotateSealingKey(c *request.Call) error {
	if c.Env.Config.Node == nil {
		return request.NoRoute(c)
	}
	done, err := c.Env.Config.Node.RotateSealingKey(c.Context())
	if err != nil {
		return err
	}
	return c.AnswerValue(done)
}
