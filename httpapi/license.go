package httpapi

import (
	"math"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// maxLicenseBytes is above the real limit, so that the verifier can explain most oversized texts.
const maxLicenseBytes = 16 << 10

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
		a.ID, a.Customer, a.LicensedLevel, a.Key, a.Development = &l.Id, &l.Customer, &l.Level, &l.Key, l.Development
		if l.Cluster != "" {
			a.Cluster = &l.Cluster
		}
		a.IssuedAt, a.ExpiresAt, a.InstalledAt =
			timeOf(l.IssuedUnixMs), timeOf(l.ExpiresUnixMs), timeOf(l.InstalledUnixMs)
	}
	return a
}

// wholeLicense adds the features, which the status leaves to GET /license.
func wholeLicense(info *messages.LicenseInfo) *api.License {
	a := newLicense(info)
	a.Features = make(map[string]any, len(info.Features))
	for _, f := range info.Features {
		switch f.Name {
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

// showLicense answers GET /license.
func (c *call) showLicense() error {
	status, err := askMaster(c, c.s.gw.Cluster)
	if err != nil {
		return err
	}
	if status.License == nil {
		return model.Errorf(model.CodeUnavailable, "read the licence",
			"this node does not know its cluster yet; try again")
	}
	return c.answerValue(wholeLicense(status.License))
}

// installLicense answers PUT /license: the signed text, as it is in its file; 200 with
// what is in force then.
func (c *call) installLicense() error {
	text, err := c.readJSON() // a small text; it need not be JSON
	if err != nil {
		return err
	}
	if len(text) > maxLicenseBytes {
		return model.Errorf(model.CodeTooLarge, "install licence",
			"the body has %d bytes; a licence is a text of at most 4096", min(len(text), math.MaxInt32)).
			With(model.DetailReason, "license_too_long")
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	info, _, err := c.s.gw.InstallLicense(ctx, string(text), false)
	if err != nil {
		return err
	}
	return c.answerValue(wholeLicense(info))
}

// licensedLess reports whether a file has fewer copies than its tier wants because the licence limited them when its
// volumes were made.
func (r *receipt) licensedLess() bool {
	for _, v := range r.volumes {
		if v.LicensedCopies > 0 && v.LicensedCopies < r.copiesWanted() {
			return true
		}
	}
	return false
}
