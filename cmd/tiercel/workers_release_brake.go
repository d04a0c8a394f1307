package main

import (
	"encoding/json"
	"fmt"

	tiercel "tiercel/clients/go"
)

// brakeHolds reports whether the storm brake is engaged. It returns true if the status does not say.
func brakeHolds(c *command, conn *tiercel.Client) (bool, error) {
	var raw json.RawMessage
	if _, err := conn.Status(tiercel.KeepRaw(c.Context(), &raw)); err != nil {
		return false, err
	}
	var status struct {
		Brake *struct{ Engaged *bool } `json:"storm_brake"` // pointers tell absent from false
	}
	if err := json.Unmarshal(raw, &status); err != nil {
		return false, unreadableAnswer(err)
	}
	return status.Brake == nil || status.Brake.Engaged == nil || *status.Brake.Engaged, nil
}

func (a *app) releaseBrakeCommand() *command {
	var r remote
	cmd := &command{
		Use:   "release-brake",
		Short: "Let mass repair go on although many workers are missing",
		Long: `When many workers go missing at once, as when a network is cut, the storm brake holds repair
back. 'tiercel status' then warns and says how much would move. If the workers are gone for
good, this command lets repair continue. It changes nothing if the brake is not engaged.`,
		Example: "  tiercel status\n  tiercel workers release-brake",
		Args:    wantArgs(0, 0, ""),
		RunE: func(c *command, _ []string) error {
			conn, err := a.connect(c, &r)
			if err != nil {
				return err
			}
			defer conn.Close()
			holds, err := brakeHolds(c, conn)
			if err != nil {
				return err
			}
			if !holds {
				if r.output == "json" {
					return a.printJSON(map[string]any{"released": false})
				}
				_, err = fmt.Fprintln(a.stdout,
					"the storm brake is not engaged: mass repair is not held back, and nothing was changed")
				return err
			}
			if err := conn.ReleaseBrake(c.Context()); err != nil {
				return err
			}
			if r.output == "json" {
				return a.printJSON(map[string]any{"released": true})
			}
			_, err = fmt.Fprintln(a.stdout, "mass repair goes on")
			return err
		},
	}
	r.addTo(cmd.Flags())
	return cmd
}
