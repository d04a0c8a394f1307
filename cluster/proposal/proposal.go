package proposal

import (
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// Terms are the facts that decide about a proposal, apart from its command.
type Terms struct {
	Version    uint32 // of the cluster
	Added      upgrade.Additions
	FromMaster bool // the proposer is an actor of the master, and not a gateway
}

// Entry is a command that may enter the log.
type Entry struct {
	Data    []byte            // the bytes to append
	Command *messages.Command // decoded from Data, so it is what every voter will apply
}

// Admit encodes a command, and decodes and checks those bytes. It returns conflict if the command needs a newer cluster
// version, and invalid_argument if it is malformed, exceeds a limit, or is not the proposer's to log.
func Admit(proposed *messages.Command, terms Terms) (Entry, error) {
	// Fit keeps fields that are newer than the cluster version out of the log, because older voters cannot apply them.
	cmd, err := upgrade.Fit(terms.Added, proposed, terms.Version)
	if err != nil {
		return Entry{}, err
	}
	data, err := encode(cmd, model.MaxCommandBytes)
	if err != nil {
		return Entry{}, err
	}
	decoded := &messages.Command{}
	if err := messages.IntoLog.Decode(data, decoded); err != nil {
		return Entry{}, invalid("%v", err)
	}
	switch known, onlyMaster := catalog.Proposer(decoded); {
	case !known:
		return Entry{}, invalid("the master knows no command of this kind; upgrade its node")
	case onlyMaster && !terms.FromMaster:
		return Entry{}, invalid("only the master may log a %T", decoded.Kind)
	}
	return Entry{data, decoded}, nil
}

// headerBytes has room for the fields that differ between two attempts to commit one command.
const headerBytes = 1024

// Prepare returns a command as a gateway may send it to the master, or the error that Admit would return for its
// encoding. The master does not rely on this check. Commands travel in batches, and one that cannot be encoded or
// decoded would make its whole batch undeliverable. The lower size limit keeps a command from being admitted at its
// first attempt but rejected as too large at a retry.
func Prepare(cmd *messages.Command, terms Terms) (*messages.Command, error) {
	cmd, err := upgrade.Fit(terms.Added, cmd, terms.Version)
	if err != nil {
		return nil, err
	}
	data, err := encode(cmd, model.MaxCommandBytes-headerBytes)
	if err != nil {
		return nil, err
	}
	if _, err := messages.IntoLog.Measure(data, cmd); err != nil {
		return nil, invalid("%v", err)
	}
	return cmd, nil
}

// usualBytes has room for the command of a small write.
const usualBytes = 320

func encode(cmd proto.Message, maxBytes int) ([]byte, error) {
	data, err := messages.AppendWhole(make([]byte, 0, usualBytes), cmd)
	if err != nil {
		return nil, invalid("%v", err)
	}
	if len(data) > maxBytes {
		return nil, invalid("it has %d bytes, and the limit is %d; change less at a time", len(data), maxBytes)
	}
	return data, nil
}

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "propose", "the change cannot be logged: "+format, args...)
}
