package pace

// Sizes of one piece of a copy, in bytes.
const (
	MinPieceBytes = 64 << 10
	MaxPieceBytes = 4 << 20
)

// Piece returns how many bytes to transfer per step: a quarter second's worth at the lowest non-zero rate, within
// bounds. This keeps slow transfers smooth.
func Piece(rates ...uint64) uint64 {
	piece := uint64(MaxPieceBytes)
	for _, rate := range rates {
		if rate != 0 {
			piece = min(piece, max(MinPieceBytes, rate/4))
		}
	}
	return piece
}

// minShare of a rate is left to background work, however busy the disk is, so that
// every repair ends.
const minShare = 0.1

// Share returns the part of rate left for background work when users keep the disk busy for load (0..1) of the time. A
// rate of 0 (unlimited) stays 0.
func Share(rate uint64, load float64) uint64 {
	if rate == 0 {
		return 0
	}
	return max(1, uint64(float64(rate)*min(1, max(minShare, 1-load))))
}

// BusyLoad is the load above which background work without a limit pauses between
// two pieces.
const BusyLoad = 0.8
