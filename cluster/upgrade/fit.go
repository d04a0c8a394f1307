package upgrade

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Newest is the newest cluster version that this program knows. The first version of a format has the format's number.
const Newest = model.Format

// Added lists what the versions after the first have added to commands. There is no such version before the first
// tagged release; tests use a synthetic one.
var Added Additions

// Additions is ordered by version.
type Additions []Addition

// Addition describes a field or enum value that older programs do not know.
type Addition struct {
	Name     protoreflect.FullName // a kind of command is a field of Command
	Since    uint32                // the cluster version that introduced it
	Optional bool                  // before that version the field is omitted, and the command is not rejected
}

// of returns the zero Addition for a field or enum value that the first version has.
func (a Additions) of(d protoreflect.Descriptor) Addition {
	for _, added := range a {
		if added.Name == d.FullName() {
			return added
		}
	}
	return Addition{}
}

// Fit adapts a command to a cluster version. It returns the command itself, or a copy without newer optional fields. It
// returns conflict if the command requires a newer version.
func (a Additions) Fit(cmd *messages.Command, version uint32) (*messages.Command, error) {
	if len(a) == 0 || a[len(a)-1].Since <= version {
		return cmd, nil
	}
	f := fitting{added: a, version: version}
	f.message(cmd.ProtoReflect(), false)
	if f.needs != 0 {
		return nil, model.Errorf(model.CodeConflict, "upgrade",
			"this needs cluster version %d (%s), and the cluster works as version %d until all of its nodes run a "+
				"program that knows the newer one",
			f.needs, f.name, version)
	}
	if f.spare {
		cmd = proto.CloneOf(cmd)
		f.message(cmd.ProtoReflect(), true)
	}
	return cmd, nil
}

// fitting is the state of one walk over a command's fields.
type fitting struct {
	added   Additions
	version uint32
	spare   bool   // an optional field must be removed
	needs   uint32 // highest version required above ours, or 0
	name    protoreflect.FullName
}

func (f *fitting) message(m protoreflect.Message, strip bool) {
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if a := f.added.of(field); a.Since > f.version {
			switch {
			case strip:
				m.Clear(field)
			case a.Optional:
				f.spare = true
			default:
				f.need(a.Since, field)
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
			if a := f.added.of(value); a.Since > f.version {
				f.need(a.Since, value)
			}
		}
	}
}

func (f *fitting) need(version uint32, what protoreflect.Descriptor) {
	if version > f.needs {
		f.needs, f.name = version, what.FullName()
	}
}
