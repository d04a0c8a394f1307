package upgrade

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/cluster/model"
)

// Newest is the newest cluster version that this program knows.
const Newest = model.ClusterVersion

// Added lists everything that the cluster versions after the first have added to commands, rows and the requests of
// operators. Fit treats anything that is not listed as known to all programs. The fields of rows are listed because
// commands can carry rows, as in a restore. A test compares the list with the recorded schema of each version.
var Added = Additions{
	{Name: "tiercel.v1.AccessRow.personal", Since: model.Version02},
	{Name: "tiercel.v1.AccessRow.webhook", Since: model.Version02},
	{Name: "tiercel.v1.AwaitChanges", Since: model.Version02},
	{Name: "tiercel.v1.BindingRow.date", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.ChangeMultipart.by_rules", Since: model.Version02},
	{Name: "tiercel.v1.ChangeRelease.RECORD_IMAGE", Since: model.Version02},
	{Name: "tiercel.v1.ChangeRelease.REQUEST_IMAGE", Since: model.Version02},
	{Name: "tiercel.v1.ChangeRelease.image", Since: model.Version02},
	{Name: "tiercel.v1.ChangeRelease.image_failure", Since: model.Version02},
	{Name: "tiercel.v1.ChangeRelease.release_key", Since: model.Version02},
	{Name: "tiercel.v1.ChangeTier.if_row", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.ChangeRow", Since: model.Version02},
	{Name: "tiercel.v1.ClaimMapping.trusted_since", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.ClusterRow.finalized_at", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.ClusterRow.rules_edited_at", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.ClusterRow.single_host", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.ClusterRow.skipped_volumes", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.Command.change_webhooks", Since: model.Version02},
	{Name: "tiercel.v1.Command.set_feed", Since: model.Version02},
	{Name: "tiercel.v1.CreateVolume.archive", Since: model.Version02},
	{Name: "tiercel.v1.CreateVolume.shares_hosts", Since: model.Version02},
	{Name: "tiercel.v1.Extent.indirect", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.FeedRow", Since: model.Version02},
	{Name: "tiercel.v1.FileRow.date", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.IMAGE", Since: model.Version02},
	{Name: "tiercel.v1.ImageRow", Since: model.Version02},
	{Name: "tiercel.v1.LifecycleRule.build_images", Since: model.Version02},
	{Name: "tiercel.v1.LifecycleRule.keep_newest_versions", Since: model.Version02},
	{Name: "tiercel.v1.LinkEntry.hidden_at", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.PendingImageRow", Since: model.Version02},
	{Name: "tiercel.v1.Query.changes", Since: model.Version02},
	{Name: "tiercel.v1.Query.feeds", Since: model.Version02},
	{Name: "tiercel.v1.Query.image", Since: model.Version02},
	{Name: "tiercel.v1.Query.pending_images", Since: model.Version02},
	{Name: "tiercel.v1.Query.repository", Since: model.Version02},
	{Name: "tiercel.v1.Query.subscriptions", Since: model.Version02},
	{Name: "tiercel.v1.RegisterWorker.predecessor", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.Release.ref_date", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.RemoveNode.risk_quorum", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.SetTier.if_row", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.SharedPart.from", Since: model.Version02},
	{Name: "tiercel.v1.SharedPart.source_version", Since: model.Version02},
	{Name: "tiercel.v1.SubscriptionRow", Since: model.Version02},
	{Name: "tiercel.v1.Settings.access_self_service_seconds", Since: model.Version02, Optional: true, ByOperator: true},
	{Name: "tiercel.v1.S3KeyRow.adopted", Since: model.Version02},
	{Name: "tiercel.v1.Settings.across_disks", Since: model.Version02, Optional: true, ByOperator: true},
	{Name: "tiercel.v1.VolumeRow.archive", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.VolumeRow.shares_hosts", Since: model.Version02, Optional: true},
	{Name: "tiercel.v1.WorkerRow.superseded", Since: model.Version02, Optional: true},
}

// Additions is ordered by version, because Fit takes the version of the last entry for the highest.
type Additions []Addition

// Addition describes a field, an enum value or an operator's request that older programs do not know. It says what Fit
// does with a message that uses the addition while the cluster's version is lower than Since:
//
//	                          in a command    in an operator's request
//	neither flag              rejected        rejected
//	Optional                  omitted         omitted
//	Optional and ByOperator   omitted         rejected
//
// The flags apply only to fields. A newer enum value or request is always rejected.
type Addition struct {
	Name  protoreflect.FullName // the protobuf name; a kind of command is a field of the message Command
	Since uint32                // the cluster version that introduced it
	// Optional marks a field without which the message is still correct.
	Optional bool
	// ByOperator marks an optional field that an operator chooses, such as a setting. Without the field, the request
	// would seem to succeed and have no effect. A command may have the field merely as a default, or from a backup.
	ByOperator bool
}

// lookup returns the entry for a field, an enum value or a message. For anything that the first version has, it returns
// the zero Addition, whose Since is not above any version.
func (a Additions) lookup(descriptor protoreflect.Descriptor) Addition {
	for _, addition := range a {
		if addition.Name == descriptor.FullName() {
			return addition
		}
	}
	return Addition{}
}

// Has reports whether a cluster version has a field. Every version, including 0, has the fields that are not listed.
func (a Additions) Has(field protoreflect.Descriptor, version uint32) bool {
	return a.lookup(field).Since <= version
}

// Fit adapts a command or an operator's request to a cluster version, so that all programs which know that version
// understand it in the same way. added is Added, except in tests.
//
// It never changes m. It returns m itself if that fits, or else a copy without the newer optional fields. If m cannot
// do without something newer, it returns m and an error with the code conflict. A field counts only if it is populated,
// so a newer number or flag that is left at its default always fits.
func Fit[M proto.Message](added Additions, m M, version uint32) (M, error) {
	// Every command passes through here. Once an upgrade is finalized, the cluster has all additions.
	if len(added) == 0 || added[len(added)-1].Since <= version {
		return m, nil
	}

	// The first walk only inspects m, so that it is copied only if something must be omitted.
	descriptor := m.ProtoReflect().Descriptor()
	w := walker{added: added, version: version, isRequest: descriptor.Name() != "Command"}
	w.requireIfNewer(descriptor) // a request can be new as a whole
	w.walkMessage(m.ProtoReflect())

	// A rejection comes first: stripping would also clear the fields that m cannot do without.
	if w.requiredVersion != 0 {
		return m, model.Errorf(model.CodeConflict, "upgrade",
			"this needs cluster version %d (%s), but the cluster has version %d; "+
				"upgrade all nodes, then run 'tiercel upgrade finalize'",
			w.requiredVersion, w.requiredBy, version)
	}
	if !w.foundOmittable {
		return m, nil
	}

	// The second walk strips a copy, because a message must not change after it was sent to an actor.
	stripped := proto.CloneOf(m)
	w.strip = true
	w.walkMessage(stripped.ProtoReflect())
	return stripped, nil
}

// walker visits the populated fields of a message recursively, and finds the additions that are newer than version.
type walker struct {
	added     Additions
	version   uint32 // of the cluster
	isRequest bool   // the message is an operator's request, and not a command
	strip     bool   // clear the newer fields, instead of recording them below

	foundOmittable  bool                  // there is a newer field that can be omitted
	requiredVersion uint32                // the highest version of an addition that cannot be omitted, or 0
	requiredBy      protoreflect.FullName // that addition
}

func (w *walker) walkMessage(m protoreflect.Message) {
	m.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		w.walkField(m, field, value)
		return true
	})
}

// walkField visits one populated field of m.
func (w *walker) walkField(m protoreflect.Message, field protoreflect.FieldDescriptor, value protoreflect.Value) {
	// A newer field is omitted or rejected as a whole, so its content is not visited.
	if addition := w.added.lookup(field); addition.Since > w.version {
		chosenByOperator := addition.ByOperator && w.isRequest
		switch {
		case w.strip:
			m.Clear(field) // the first walk has shown that all newer fields can be omitted
		case addition.Optional && !chosenByOperator:
			w.foundOmittable = true
		default:
			w.require(addition)
		}
		return
	}

	switch {
	case field.IsMap():
		// The maps of commands and requests hold only strings and numbers, so they cannot contain an addition. A map of
		// messages or enums would have to be walked.
	case field.IsList():
		list := value.List()
		for i := range list.Len() {
			w.walkValue(field, list.Get(i))
		}
	default:
		w.walkValue(field, value)
	}
}

// walkValue visits the value of a field that the cluster knows, or one element if the field is a list.
func (w *walker) walkValue(field protoreflect.FieldDescriptor, value protoreflect.Value) {
	switch {
	case field.Message() != nil:
		w.walkMessage(value.Message())
	case field.Enum() != nil:
		// An enum value cannot be omitted, because the field would then have another meaning: that of its zero value.
		// A number that this program does not know has no name, and therefore no entry in the additions.
		if enumValue := field.Enum().Values().ByNumber(value.Enum()); enumValue != nil {
			w.requireIfNewer(enumValue)
		}
	}
}

// requireIfNewer records that the message cannot do without an enum value or a request, if that is newer than the
// cluster.
func (w *walker) requireIfNewer(descriptor protoreflect.Descriptor) {
	if addition := w.added.lookup(descriptor); addition.Since > w.version {
		w.require(addition)
	}
}

// require records that the message cannot do without an addition. The error names the one with the highest version.
func (w *walker) require(addition Addition) {
	if addition.Since > w.requiredVersion {
		w.requiredVersion = addition.Since
		w.requiredBy = addition.Name
	}
}
