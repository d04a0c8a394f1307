package main

// brakeHolds reports whether the storm brake is engaged. It returns true if the status does not say.
func brakeHolds(c *command, r *remote) (bool, error) {
	if _, err := r.conn.Status(r.keepRaw(c)); err != nil {
		return false, err
	}
	values, err := flatten(r.raw)
	engaged, known := values["storm_brake.engaged"].(bool)
	return engaged || !known, err
}

func (a *app) releaseBrakeCommand() *command {
	return a.clientCommand(&command{
		Use:   "release-brake",
		Short: "Resume mass repair although many workers are missing",
		Long: `When many workers go missing at the same time, as in a network partition, the storm brake
pauses repair. 'tiercel status' then warns and shows how much data would move. If the
workers are permanently lost, this command lets repair continue. It changes nothing if the
brake is not engaged.`,
		Example: "  tiercel status\n  tiercel workers release-brake",
		Args:    wantArgs(0, 0, ""),
	}, func(c *command, r *remote, _ []string) error {
		holds, err := brakeHolds(c, r)
		if err != nil {
			return err
		}
		if !holds {
			return a.printResult(r.output, map[string]any{"released": false},
				"the storm brake is not engaged: mass repair is not held back, and nothing was changed\n")
		}
		if err := r.conn.ReleaseBrake(c.Context()); err != nil {
			return err
		}
		return a.printResult(r.output, map[string]any{"released": true}, "mass repair goes on\n")
	})
}
