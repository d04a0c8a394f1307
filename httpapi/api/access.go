package api

// Grant allows actions on the paths below a prefix.
type Grant struct {
	Prefix  string   `json:"prefix"`
	Actions []string `json:"actions"`
}
