package upgrade

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Newest is the newest cluster version that this program knows.
//
//	1  the first
//	2  copies depend on their source, masters leave out numbers, a wrong clock ends no licence
//	3  old versions of files; links; multipart uploads end in one command, and expire; long paths of S3 objects
//	4  events and history; idempotency keys of batches have their own limit
//	5  shared records, pins, lifecycle rules; a wrong clock changes no past moment
//	6  eviction spares shared files; links send busy files; public access blocks; object lock;
//	   quotas count metadata and can limit files; a tenant has a limit of links
//	7  a link does not change the attributes of a locked version; a job can fail; the copies that must remain are
//	   counted by host; the event of a loss has its tier
//	8  releases; directories can be renamed; a new master shortens the pins of unfinished backups;
//	   workers copy the records of compaction
//	9  volumes count their live records; a link waits for the release that was offered last
const Newest = 9

// RecordCounts is the first cluster version whose new volumes count their live records.
const RecordCounts = 9

// LastOffer is the first cluster version in which a link waits for the release that was offered last under a name.
const LastOffer = 9

// Releases is the first cluster version with releases and renames of directories.
const Releases = 8

// InheritedPins is the first cluster version in which a new master shortens the pins of unfinished backups.
const InheritedPins = 8

// CopyRecord is the first cluster version in which every worker knows the order CopyRecord.
const CopyRecord = 8

// Pins is the first cluster version with reference rows, pins and lifecycle rules.
const Pins = 5

// Scan is the first cluster version that scans its volumes after a recovery.
const Scan = 5

// FailedJobs is the first cluster version in which a job can fail.
const FailedJobs = 7

// Fit adapts a command to a cluster version. It returns the command itself, or a copy without newer optional fields. It
// returns conflict if the command requires a newer version.
func Fit(cmd *messages.Command, version uint32) (*messages.Command, error) {
	if raise := cmd.GetRaiseVersion(); raise != nil {
		version = raise.Version // proposed only if all nodes know it
	}
	if version >= Newest {
		return cmd, nil
	}
	f := fitting{version: version}
	f.message(cmd.ProtoReflect(), false)
	if f.needs == 0 && f.spare {
		return AsSeenBy(cmd, version), nil
	}
	if f.needs != 0 {
		return nil, model.Errorf(model.CodeConflict, "upgrade",
			"this needs cluster version %d (%s), and the cluster works as version %d until all of its nodes run a "+
				"program that knows the newer one",
			f.needs, f.name, version)
	}
	return cmd, nil
}

// AsSeenBy returns a copy of a command without the fields that are newer than version.
func AsSeenBy(cmd *messages.Command, version uint32) *messages.Command {
	cmd = proto.CloneOf(cmd)
	f := fitting{version: version}
	f.message(cmd.ProtoReflect(), true)
	return cmd
}

// since returns the cluster version that introduced a field or enum value, and whether older clusters may omit it.
func since(d protoreflect.Descriptor) (version uint32, optional bool) {
	switch options := d.Options(); d.(type) {
	case protoreflect.FieldDescriptor:
		return proto.GetExtension(options, messages.E_Since).(uint32), proto.GetExtension(options,
			messages.E_OptionalBefore).(bool)
	case protoreflect.EnumValueDescriptor:
		return proto.GetExtension(options, messages.E_ValueSince).(uint32), false
	}
	return 0, false
}

// fitting is the state of one walk over a command's fields.
type fitting struct {
	version uint32
	spare   bool   // an optional field must be removed
	needs   uint32 // highest version required above ours, or 0
	name    protoreflect.FullName
}

func (f *fitting) message(m protoreflect.Message, strip bool) {
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if version, optional := since(field); version > f.version {
			switch {
			case strip:
				m.Clear(field)
			case optional:
				f.spare = true
			default:
				f.need(version, field)
			}
			return true
		}
		switch {
		case field.IsMap(): // maps hold only strings
		case field.IsList():
			for i := range v.List().Len() {
				f.value(field, v.List().Get(i), strip)
			}
		default:
			f.value(field, v, strip)
		}
		return true
	})
}

func (f *fitting) value(field protoreflect.FieldDescriptor, v protoreflect.Value, strip bool) {
	switch {
	case field.Message() != nil:
		f.message(v.Message(), strip)
	case field.Enum() != nil:
		if value := field.Enum().Values().ByNumber(v.Enum()); value != nil {
			if version, _ := since(value); version > f.version {
				f.need(version, value)
			}
		}
	}
}

func (f *fitting) need(version uint32, what protoreflect.Descriptor) {
	if version > f.needs {
		f.needs, f.name = version, what.FullName()
	}
}
