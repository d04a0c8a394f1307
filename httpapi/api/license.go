package api

// License is the licence of the cluster and what it allows. Without one the fields of its
// text are null.
type License struct {
	Level         string     `json:"level"` // in force: free, standard, professional, enterprise
	State         string     `json:"state"` // none, active, expired
	ID            *string    `json:"id"`
	Customer      *string    `json:"customer"`
	LicensedLevel *string    `json:"licensed_level"` // of the text, also after its end
	IssuedAt      *Timestamp `json:"issued_at"`
	ExpiresAt     *Timestamp `json:"expires_at"` // the first moment at which it is over
	InstalledAt   *Timestamp `json:"installed_at"`
	Development   bool       `json:"development"` // signed with the public development key
	Key           *string    `json:"key"`         // fingerprint of the key that signed it
	Cluster       *string    `json:"cluster"`     // id of the only cluster that may use it; null: any may
	MaxWorkers    *int64     `json:"max_workers"` // that may register; null: unlimited
	Workers       int64      `json:"workers"`     // that count against it
	// Features are by name: data_workers is a number or null (unlimited), tiered_replication
	// a list of tiers, every other one true or false. Absent from the status.
	Features map[string]any `json:"features,omitempty"`
	Warnings []string       `json:"warnings"`
}
