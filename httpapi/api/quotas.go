package api

// QuotaList is one page of tenants, by name.
type QuotaList struct {
	Quotas     []Quota `json:"quotas"`
	NextCursor string  `json:"next_cursor"` // asks for the next page; empty at the end
}

// Quota is a tenant's usage and limit.
type Quota struct {
	Tenant        string `json:"tenant"`
	LimitBytes    *int64 `json:"limit_bytes"` // null: there is none
	LimitFiles    *int64 `json:"limit_files"` // null: there is none
	UsedBytes     int64  `json:"used_bytes"`
	ReservedBytes int64  `json:"reserved_bytes"` // reserved for writes in flight
	OverQuota     bool   `json:"over_quota"`     // the usage is above a limit
	Files         int64  `json:"files"`
	// ForecastFullAt is when usage will reach the limit, by the trend that the current master has observed. It is null
	// if there is no forecast.
	ForecastFullAt *Timestamp `json:"forecast_full_at"`
}

// QuotaChange sets or removes the limits of a tenant. A limit that is left out stays as it is.
type QuotaChange struct {
	LimitBytes **int64 `json:"limit_bytes,omitempty"` // null removes the limit
	LimitFiles **int64 `json:"limit_files,omitempty"` // null removes the limit
	Tenant     string  `json:"tenant"`
}

// QuotaVerification compares each tenant's recorded usage with its files.
type QuotaVerification struct {
	OK          bool              `json:"ok"` // there are no differences
	Tenants     int64             `json:"tenants"`
	Files       int64             `json:"files"`
	Applied     uint64            `json:"applied"`     // log index at which it was checked
	Differences []QuotaDifference `json:"differences"` // the first 1,000
}

// QuotaDifference is a tenant whose usage is counted wrongly.
type QuotaDifference struct {
	Tenant       string `json:"tenant"`
	CountedBytes int64  `json:"counted_bytes"`
	FoundBytes   int64  `json:"found_bytes"` // in its files
	CountedFiles int64  `json:"counted_files"`
	FoundFiles   int64  `json:"found_files"`
}
