package storageclass

import (
	"net/http"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
)

// storageClasses has the storage class of each tier.
var storageClasses = map[model.Tier]string{
	model.TierCritical: "STANDARD", model.TierImportant: "STANDARD_IA", model.TierRebuildable: "REDUCED_REDUNDANCY",
}

// Tier returns the tier for a storage class, or TierUnset for an empty one.
func Tier(class string) (model.Tier, error) {
	if class == "" {
		return model.TierUnset, nil
	}
	for tier, name := range storageClasses {
		if name == class {
			return tier, nil
		}
	}
	return 0, s3err.New(http.StatusBadRequest, "InvalidStorageClass",
		"the storage class %q does not exist here; there are STANDARD, STANDARD_IA and REDUCED_REDUNDANCY", class)
}

// Of returns the storage class of a tier.
func Of(tier uint32) string {
	return storageClasses[model.Tier(tier)]
}
