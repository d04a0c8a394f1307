package api

// IdleSetting is a setting that is on and does nothing, because the licence lacks a feature.
type IdleSetting struct {
	Key     string `json:"key"` // such as rebalance.automatic
	Feature string `json:"feature"`
	Level   string `json:"level"`         // the lowest that has the feature
	Current string `json:"current_level"` // in force
}

// ConfigChange names the settings to change, nested as in Config: a JSON merge patch (RFC 7396). Other settings keep
// their values.
type ConfigChange map[string]any
