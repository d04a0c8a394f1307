package simtest

import (
	"fmt"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/erasure"
)

// spaceSeed is a world in which a combination is played.
type spaceSeed struct {
	*spaceWorld
	on      combination
	fillers []string
	striped bool // the large file was written
}

// idleFile draws a path that no request is changing, or returns nil.
func (s *spaceSeed) idleFile() *modelFile {
	d := s.dirs[s.world.Rand().IntN(len(s.dirs))]
	path := fmt.Sprint(d.prefix, s.world.Rand().IntN(pathsPerDir))
	for s.model.file(path).unsure {
		path += "+"
	}
	if f := s.model.file(path); f.changedAt != forever {
		return f
	}
	return nil
}

// drawRequest returns a random request, or nil.
func (s *spaceSeed) drawRequest() *fileRequest {
	f, other, random := s.idleFile(), s.idleFile(), s.world.Rand()
	if f == nil {
		return nil
	}
	exists := f.current() != nil
	pair := exists && other != nil && other != f
	switch draw := random.IntN(16); {
	case len(f.versions) > 4 && f.dir.keep == 0, draw == 13 && len(f.versions) > 1:
		return s.purge(f.path)
	case draw < 2 && exists:
		return s.remove(f.path)
	case draw < 4 && pair && s.on.moves:
		return s.move(f.path, other.path)
	case draw >= 4 && draw < 6 && pair && s.on.copies:
		return s.copy(f.path, other.path)
	case draw >= 6 && draw < 10 && len(f.versions) > 1 && s.on.rollbacks:
		return s.rollBack(f.path, random.IntN(len(f.versions)-1))
	case draw == 10 && s.on.multipart:
		return s.multipart(f.path, 2+random.IntN(5), 100+random.IntN(2<<10))
	case draw == 11 && s.on.filler != nil && s.on.filler.tier == model.TierRebuildable:
		s.fillers = append(s.fillers, fmt.Sprint(s.on.filler.prefix, "filler-", len(s.model.files)))
		return s.put(s.fillers[len(s.fillers)-1], fillerBytes)
	case draw == 12 && s.on.filler != nil:
		if r := s.removeFiller(random.IntN(len(s.fillers))); r != nil {
			return r
		}
	}
	if f.dir.prefix == linkedDir && s.link { // which sends it in pieces of pieceBytes
		return s.put(f.path, 100+random.IntN(hugeBytes))
	}
	if s.mix.on && s.disk == largeDisk && f.dir.tier != model.TierRebuildable && !s.striped && s.shrink < 9 &&
		random.IntN(8) == 0 {
		return s.putStriped(f.path)
	}
	if size := 100 + random.IntN(16<<10); size > 8<<10 || size < 1<<10 {
		return s.put(f.path, size)
	}
	return s.put(f.path, chunkBytes)
}

// putStriped stores a file whose records have several blocks, and in narrow schemes several stripes.
func (s *spaceSeed) putStriped(path string) *fileRequest {
	s.striped = true
	s.a.count("large file")
	random := s.world.Rand()
	size := 5*erasure.BlockBytes - random.IntN(2)*random.IntN(3*erasure.BlockBytes)
	if random.IntN(3) == 0 {
		return s.multipart(path, 2, size)
	}
	return s.put(path, size)
}

// removeFiller returns nil if the file cannot be deleted now.
func (s *spaceSeed) removeFiller(i int) *fileRequest {
	if f := s.model.file(s.fillers[i]); f.current() != nil && !f.unsure && f.changedAt != forever {
		return s.remove(f.path)
	}
	return nil
}

// repeat starts work after each of a series of random pauses, and waits for its end, until the clients stop.
func (s *spaceSeed) repeat(longestPause time.Duration, work func(then func(error))) {
	s.world.At(s.a.duration(0, longestPause), func() {
		if !s.stopped {
			work(func(error) { s.repeat(longestPause, work) })
		}
	})
}

func (s *spaceSeed) submitAny(then func(error)) {
	if r := s.drawRequest(); r != nil {
		s.submit(r, then)
	} else {
		then(nil)
	}
}

func (s *spaceSeed) startClients() {
	for range spaceClients {
		s.repeat(time.Duration(1+s.on.uploadWaves)*time.Second, s.submitAny)
	}
	s.startRewrites()
	s.startUploads()
	onNode := func(on bool, longestPause time.Duration, f func(*siteNode) error) {
		if on {
			s.repeat(longestPause, func(then func(error)) { s.call(f, then) })
		}
	}
	for _, read := range []func(*siteNode, string, int, time.Duration) error{
		s.readSlowly, s.readSlowly, s.readUnpinned,
	} {
		onNode(s.on.slowReaders, 2*time.Second, func(n *siteNode) error {
			if f := s.idleFile(); f != nil {
				return read(n, f.path, 4, s.a.duration(0, 7*time.Second))
			}
			return nil
		})
	}
	onNode(s.on.backups, 16*time.Second, s.backUp)
	onNode(s.on.multipart, 20*time.Second, func(n *siteNode) error {
		s.a.count("upload abandoned")
		_, err := s.sendParts(n, s.model.file("/models/abandoned"), s.newPayload(8<<10), 4<<10)
		return err
	})
}

// instantFaults is the number of crashes at the beginning of spaceFaults.
const instantFaults = 4

// spaceFaults leave every node with less than the 15 seconds of silence after which its readers lose their pins. Each
// returns how long it lasts.
var spaceFaults = []struct {
	name string
	do   func(*spaceSeed) time.Duration
}{
	{"node killed", func(s *spaceSeed) time.Duration { s.a.crash(s.a.anyHost(), s.on.powerLoss); return 0 }},
	{"master killed", func(s *spaceSeed) time.Duration { s.a.crash(s.a.masterOrAny(), s.on.powerLoss); return 0 }},
	{"killed in a disk operation", func(s *spaceSeed) time.Duration { s.a.crashWithin(s.on.powerLoss); return 0 }},
	{"actor fails", func(s *spaceSeed) time.Duration { s.a.failActor(); return 0 }},
	{"master paused", func(s *spaceSeed) time.Duration {
		s.a.masterOrAny().node.Pause(s.a.duration(time.Second, 5*time.Second))
		return 7 * time.Second
	}},
	{"master cut off", func(s *spaceSeed) time.Duration { s.a.cutOff(s.a.masterOrAny()); return 10 * time.Second }},
	{"one kind of message delayed", func(s *spaceSeed) time.Duration {
		s.a.delayOneKind(s.a.anyHost(), 3*time.Second, 6*time.Second)
		return 10 * time.Second
	}},
	{"link cut", func(s *spaceSeed) time.Duration {
		s.a.raise(&s.wan.cuts, s.a.duration(time.Second, 6*time.Second))
		return 0
	}},
}

func (s *spaceSeed) startFaults() {
	s.repeat(12*time.Second, func(then func(error)) {
		fault := spaceFaults[s.world.Rand().IntN(len(spaceFaults))]
		s.a.troubled = true
		s.a.count(fault.name)
		s.world.At(fault.do(s), func() { then(nil) })
	})
}

func (s *spaceSeed) startWrongClocks() {
	s.repeat(6*time.Second, func(then func(error)) {
		s.a.masterOrAny().node.SetWallClock(s.a.duration(-5*time.Second, time.Minute))
		then(nil)
	})
}

// upgradeNodes restarts one node after the other with the newest program.
func (s *spaceSeed) upgradeNodes() {
	s.run(s.a.duration(2*time.Second, 10*time.Second))
	for _, h := range s.a.hosts {
		h.older, s.a.troubled = false, true
		s.a.crash(h, false)
		s.until("the upgraded node serves", s.a.serving)
	}
	s.retry(func(n *siteNode) error {
		_, err := n.edge.Ask(n.ctx, &messages.FinalizeUpgrade{})
		return err
	})
	s.until("the cluster is upgraded", s.upgraded)
	s.a.count("upgrade")
}
