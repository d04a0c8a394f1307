package manage

import (
	"fmt"
	"strings"

	"tiercel/cluster/license"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func printLicense(c *cli.Call, l api.License, err error) error {
	return c.ShowRaw(err, func() { fmt.Fprint(c, licenseTable(&l, true)) })
}

// expires names the moment at which a licence is over, and the last second before.
func expires(d *api.License) string {
	at := d.ExpiresAt.Time()
	if at.IsZero() {
		return cli.Text(d.ExpiresAt)
	}
	return fmt.Sprintf("%s (valid through %s)", *d.ExpiresAt, lastMoment(at))
}

// licenseTable formats a licence. It includes the number of workers only if ofCluster is set.
func licenseTable(d *api.License, ofCluster bool) string {
	var b strings.Builder
	row := cli.RowPrinter(&b, 12)
	row("level", "%s", d.Level)
	row("state", "%s", d.State)
	if d.ID != nil {
		row("id", "%s", *d.ID)
		row("customer", "%s", cli.Text(d.Customer))
		row("issued", "%s", cli.Text(d.IssuedAt))
		row("expires", "%s", expires(d))
		use := "production"
		if d.Development {
			use = "development"
		}
		row("use", "%s, signed with key %s", use, cli.Text(d.Key))
	}
	if d.Cluster != nil {
		row("cluster", "%s, the only one that may use it", *d.Cluster)
	}
	most := "unlimited"
	if d.MaxWorkers != nil {
		most = fmt.Sprint(*d.MaxWorkers)
	}
	if ofCluster {
		most = fmt.Sprintf("%d of %s", d.Workers, most)
	}
	row("workers", "%s", most)
	for _, f := range license.Features() {
		// The limit on workers has its own row above.
		if value, given := d.Features[string(f)]; given && f != license.DataWorkers {
			row("feature", "%s: %s", f.Title(), featureText(value))
		}
	}
	for _, w := range d.Warnings {
		row("warning", "%s", w)
	}
	return b.String()
}

func featureText(value any) string {
	switch v := value.(type) {
	case bool:
		if v {
			return "yes"
		}
		return "no"
	case []any:
		if len(v) == 0 {
			return "no"
		}
		var tiers []string
		for _, t := range v {
			tiers = append(tiers, fmt.Sprint(t))
		}
		return "tiers " + strings.Join(tiers, ", ")
	}
	return fmt.Sprint(value)
}
