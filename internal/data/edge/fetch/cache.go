package fetch

import "container/list"

// entryBytes approximates the memory of a cached piece and of a ghost, without content.
const entryBytes = 1 << 10

// cache holds complete pieces that no reader claims. It is a segmented LRU with the ghost list of 2Q (Johnson and
// Shasha, 1994). A piece becomes hot when its bytes are read again, and only hot pieces displace hot pieces. So a scan
// flushes only the cold segment.
type cache struct {
	limit     int64
	evicted   func(*piece)
	cold, hot segment

	// The pieces that were evicted last, up to limit. One that is fetched again is hot. Otherwise a new model that is
	// larger than the cold segment could never replace an old one.
	ghosts     map[ghost]int // how often each is in ghostOrder
	ghostOrder []ghost
	ghostBytes int64
}

type segment struct {
	pieces list.List // least recently used first
	bytes  int64
}

type ghost struct {
	block    block
	from, to uint64
}

func (g ghost) weight() int64 { return int64(g.to-g.from) + entryBytes }
func (p *piece) ghost() ghost { return ghost{p.block, p.from, p.to} }
func (c *cache) bytes() int64 { return c.cold.bytes + c.hot.bytes }

func (p *piece) weight() int64 {
	content := cap(p.body)
	owned := 0
	if p.read != nil {
		content = p.read.HeldBytes()
	}
	for _, memory := range p.memory {
		owned += cap(memory)
	}
	// The content may be in pooled buffers that are larger than it is. Both sums describe the same memory, so the
	// larger counts.
	return int64(max(content, owned)) + entryBytes
}

func (c *cache) add(p *piece) {
	// A piece that has served more bytes than it holds was read again, at least in part.
	c.insert(p, p.served > p.bytes() || c.ghosts[p.ghost()] > 0)
	// The hot segment is limited to three quarters, so that new pieces always have room. Its oldest become cold.
	for c.hot.bytes > c.limit/4*3 {
		c.insert(c.takeOldest(&c.hot), false)
	}
	for c.bytes() > c.limit {
		oldest := c.takeOldest(&c.cold)
		c.evicted(oldest)
		c.remember(oldest.ghost())
	}
}

func (c *cache) segmentOf(p *piece) *segment {
	if p.hot {
		return &c.hot
	}
	return &c.cold
}

func (c *cache) insert(p *piece, hot bool) {
	p.hot = hot
	s := c.segmentOf(p)
	p.entry = s.pieces.PushBack(p)
	s.bytes += p.weight()
}

// remove takes a piece out of the cache, if it is there.
func (c *cache) remove(p *piece) {
	if p.entry != nil {
		s := c.segmentOf(p)
		s.pieces.Remove(p.entry)
		s.bytes -= p.weight()
		p.entry = nil
	}
}

func (c *cache) takeOldest(s *segment) *piece {
	p := s.pieces.Front().Value.(*piece)
	c.remove(p)
	return p
}

func (c *cache) remember(g ghost) {
	c.ghosts[g]++
	c.ghostOrder = append(c.ghostOrder, g)
	c.ghostBytes += g.weight()
	for c.ghostBytes > c.limit {
		oldest := c.ghostOrder[0]
		c.ghostOrder = c.ghostOrder[1:]
		c.ghostBytes -= oldest.weight()
		c.ghosts[oldest]--
		if c.ghosts[oldest] == 0 {
			delete(c.ghosts, oldest)
		}
	}
}
