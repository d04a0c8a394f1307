package commandlog

import (
	"bufio"
	"cmp"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"google.golang.org/protobuf/proto"
)

// Variable is the environment variable that names the directory of the recorded logs.
const Variable = "COMMAND_LOGS"

// Entry is one command of a log.
type Entry struct {
	Log     int // numbers the logs of a file, from 0
	Index   uint64
	Command []byte // an encoded messages.Command
}

// Recorder writes the logs of one process. It is safe for concurrent use.
type Recorder struct {
	mu      sync.Mutex
	encoder *gob.Encoder
	last    map[string]Entry // the newest entry of each source, without its command
	logs    int
	err     error
}

// Record calls run, which is the Run method of a testing.M, and returns the exit code of the test process. If Variable
// is set, it first passes a recorder to attach. The name of the recorded file begins with prefix.
func Record(prefix string, run func() int, attach func(*Recorder)) int {
	dir := os.Getenv(Variable)
	if dir == "" {
		return run()
	}
	file, err := os.CreateTemp(dir, prefix+"-")
	if err != nil {
		fmt.Fprintln(os.Stderr, "cannot record commands:", err)
		return 1
	}
	out := bufio.NewWriterSize(file, 1<<20)
	r := &Recorder{encoder: gob.NewEncoder(out), last: map[string]Entry{}}
	attach(r)
	code := run()
	r.mu.Lock()
	defer r.mu.Unlock()
	flushErr := out.Flush()
	closeErr := file.Close()
	if err := cmp.Or(r.err, flushErr, closeErr); err != nil {
		fmt.Fprintln(os.Stderr, "cannot record commands:", err)
		return 1
	}
	return code
}

// Append adds a command to the log of a source. An index that the log already has begins a new log.
func (r *Recorder) Append(source string, index uint64, cmd proto.Message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if index <= r.last[source].Index {
		delete(r.last, source)
	}
	r.write(source, index, cmd)
}

// AppendOnce is Append for a source with several replicas: it ignores an index that the log already has.
func (r *Recorder) AppendOnce(source string, index uint64, cmd proto.Message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if index > r.last[source].Index {
		r.write(source, index, cmd)
	}
}

func (r *Recorder) write(source string, index uint64, cmd proto.Message) {
	// Encoding caches sizes in a message, which a test that compares structs would notice.
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(proto.Clone(cmd))
	if err != nil {
		return // no real log can hold this command
	}
	last, known := r.last[source]
	if !known {
		last.Log = r.logs
		r.logs++
	}
	r.last[source] = Entry{Log: last.Log, Index: index}
	if r.err == nil {
		r.err = r.encoder.Encode(Entry{Log: last.Log, Index: index, Command: data})
	}
}

// Read returns the logs of a recorded file.
func Read(name string) ([][]Entry, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var logs [][]Entry
	for decoder := gob.NewDecoder(bufio.NewReaderSize(file, 1<<20)); ; {
		var e Entry
		if err := decoder.Decode(&e); errors.Is(err, io.EOF) {
			return logs, nil
		} else if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		// Logs are numbered in the order of their first entries, so a new one always has the next number.
		if e.Log == len(logs) {
			logs = append(logs, nil)
		}
		logs[e.Log] = append(logs[e.Log], e)
	}
}
