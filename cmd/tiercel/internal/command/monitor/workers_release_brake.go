package monitor

import (
	"cmp"
	"encoding/json"

	"tiercel/cmd/tiercel/internal/cli"
)

// brakeHolds reports whether the storm brake is engaged. It returns true if the status does not say.
func brakeHolds(c *cli.Call) (bool, error) {
	if _, err := c.Conn.Status(c.KeepRaw()); err != nil {
		return false, err
	}
	var status struct {
		StormBrake struct{ Engaged *bool } `json:"storm_brake"`
	}
	err := json.Unmarshal(c.Raw, &status)
	return *cmp.Or(status.StormBrake.Engaged, new(true)), err
}

func releaseBrakeCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "release-brake",
		Short: "Resume mass repair although many workers are missing",
		Long: `When many workers go missing at the same time, as in a network partition, the storm brake
pauses repair. 'tiercel status' then warns and shows how much data would move. If the
workers are permanently lost, this command lets repair continue. It changes nothing if the
brake is not engaged.`,
		Example: "  tiercel status\n  tiercel workers release-brake",
	}, func(c *cli.Call) error {
		holds, err := brakeHolds(c)
		if err != nil || !holds {
			return c.Result(map[string]any{"released": false}, err,
				"the storm brake is not engaged: mass repair is not held back, and nothing was changed\n")
		}
		err = c.Conn.ReleaseBrake(c.Context())
		return c.Result(map[string]any{"released": true}, err, "mass repair continues\n")
	})
}
