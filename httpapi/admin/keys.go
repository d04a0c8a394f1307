package admin

import (
	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// KeysOf returns how much live content each version of an encryption key protects.
func KeysOf(r *messages.ClusterStatusReply) *api.KeyAccount {
	account := keys.AccountOf(r)
	out := &api.KeyAccount{
		Keys: []api.KeyVersion{}, UnencryptedBytes: account.UnencryptedBytes,
		CustomerKeyBytes: account.CustomerKeyBytes,
	}
	for _, u := range account.Versions {
		v := api.KeyVersion{
			Name: u.Name, Version: int64(u.Version), Fingerprint: model.KeyID(u.Id).String(), State: string(u.State),
			ContentBytes: u.ContentBytes, SavedIn: u.SavedIn,
		}
		for _, pin := range u.Backups {
			v.BackupIDs = append(v.BackupIDs, pin.Id)
		}
		out.Keys = append(out.Keys, v)
	}
	return out
}

// StartRewrite answers POST /cluster/rewrite {"bandwidth_limit_bytes_per_second"?}: 202 with the job.
// It first reloads the keyring, and starts no job unless the newest key versions are then active.
func StartRewrite(c *request.Call) error {
	if c.Env.Config.Node == nil {
		return request.NoRoute(c)
	}
	f := c.ReadOptionalObject(parse.BandwidthField)
	order := &messages.StartRewrite{BytesPerSecond: f.Count(parse.BandwidthField)}
	if f.Err != nil {
		return f.Err
	}
	return startJob(c, order, false, c.Env.Config.Node.ActivateKeys(c.Context()))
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
