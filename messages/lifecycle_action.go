package messages

// HasAction reports whether the rule sets any action.
func (r *LifecycleRule) HasAction() bool {
	return r.ExpireAfterSeconds != 0 || r.MoveToTier != 0 || r.Evict || r.KeepVersionsSeconds != nil ||
		r.RemoveDeleteMarkers || r.AbortUploadsAfterSeconds != 0
}
