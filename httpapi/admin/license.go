package admin

import (
	"math"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// MaxLicenseBytes is above the real limit, so that the verifier can explain most oversized texts.
const MaxLicenseBytes = 16 << 10

func newLicense(info *messages.LicenseInfo) *api.License {
	if info == nil {
		return nil
	}
	a := &api.License{
		Level: info.Level, State: info.State, Workers: int64(info.Workers),
		Warnings: append([]string{}, warning.Texts(info.Warnings)...),
	}
	if info.MaxWorkers > 0 {
		a.MaxWorkers = new(int64(info.MaxWorkers))
	}
	if l := info.License; l != nil {
		a.ID = &l.Id
		a.Customer = &l.Customer
		a.LicensedLevel = &l.Level
		a.Key = &l.Key
		a.Development = l.Development
		if l.Cluster != "" {
			a.Cluster = &l.Cluster
		}
		a.IssuedAt = timeOf(l.IssuedUnixMs)
		a.ExpiresAt = timeOf(l.ExpiresUnixMs)
		a.InstalledAt = timeOf(l.InstalledUnixMs)
	}
	return a
}

// wholeLicense adds the features, which the status leaves to GET /license.
func wholeLicense(info *messages.LicenseInfo) *api.License {
	a := newLicense(info)
	a.Features = make(map[string]any, len(info.Features))
	for _, f := range info.Features {
		switch f.Name {
		// Two features are not flags: the most workers allowed (null: no limit), and the tiers that may have replicas.
		case "data_workers":
			a.Features[f.Name] = a.MaxWorkers
		case "tiered_replication":
			a.Features[f.Name] = append([]uint32{}, f.Tiers...)
		default:
			a.Features[f.Name] = f.Granted
		}
	}
	return a
}

// timeOf is a moment to the second, nil for none.
func timeOf(unixMs int64) *api.Timestamp {
	if unixMs == 0 {
		return nil
	}
	return new(api.Timestamp(time.UnixMilli(unixMs).UTC().Format(time.RFC3339)))
}

// ShowLicense answers GET /license.
func ShowLicense(c *request.Call) error {
	status, err := askMaster(c, c.Env.Gateway.Cluster)
	if err != nil {
		return err
	}
	if status.License == nil {
		return model.Errorf(model.CodeUnavailable, "read the licence",
			"this node does not know its cluster yet; try again")
	}
	return c.AnswerValue(wholeLicense(status.License))
}

// InstallLicense answers PUT /license: the signed text, as it is in its file; 200 with
// what is in force then.
func InstallLicense(c *request.Call) error {
	text, err := c.ReadJSON() // a small text; it need not be JSON
	if err != nil {
		return err
	}
	if len(text) > MaxLicenseBytes {
		return model.Errorf(model.CodeTooLarge, "install licence",
			"the body has %d bytes; a licence is a text of at most 4096", min(len(text), math.MaxInt32)).
			With(model.DetailReason, "license_too_long")
	}
	// ifNewer is false: an operator may also install a licence that was issued before the current one.
	info, _, err := c.Env.Gateway.InstallLicense(c.Context(), string(text), false)
	if err != nil {
		return err
	}
	return c.AnswerValue(wholeLicense(info))
}
