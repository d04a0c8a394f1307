package storageclass

import (
	"cmp"
	"net/http"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
)

// storageClasses has the storage class of each tier that a client can ask for.
var storageClasses = map[model.Tier]string{
	model.TierUnset: "STANDARD", model.TierImportant: "STANDARD_IA", model.TierRebuildable: "REDUCED_REDUNDANCY",
}

// Tier returns the tier for a storage class; unset: the path decides.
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

// Of returns the storage class for the tier that a client has asked for.
func Of(asked uint32) string {
	return cmp.Or(storageClasses[model.Tier(asked)], storageClasses[model.TierUnset])
}
