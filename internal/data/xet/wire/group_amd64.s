#include "textflag.h"

// func interleaveSSE2(dst, g0, g1, g2, g3 *byte, blocks int)
TEXT ·interleaveSSE2(SB), NOSPLIT, $0-48
	MOVQ dst+0(FP), DI
	MOVQ g0+8(FP), R8
	MOVQ g1+16(FP), R9
	MOVQ g2+24(FP), R10
	MOVQ g3+32(FP), R11
	MOVQ blocks+40(FP), CX
	XORQ AX, AX

block:
	MOVOU (R8)(AX*1), X0
	MOVOU (R9)(AX*1), X1
	MOVOU (R10)(AX*1), X2
	MOVOU (R11)(AX*1), X3

	// Pairs of bytes: of the groups 0 and 1 in X0 and X4, of 2 and 3 in X2 and X5.
	MOVO      X0, X4
	MOVO      X2, X5
	PUNPCKLBW X1, X0
	PUNPCKHBW X1, X4
	PUNPCKLBW X3, X2
	PUNPCKHBW X3, X5

	// Pairs of those pairs.
	MOVO      X0, X1
	MOVO      X4, X3
	PUNPCKLWL X2, X0
	PUNPCKHWL X2, X1
	PUNPCKLWL X5, X4
	PUNPCKHWL X5, X3

	MOVOU X0, (DI)
	MOVOU X1, 16(DI)
	MOVOU X4, 32(DI)
	MOVOU X3, 48(DI)
	ADDQ  $16, AX
	ADDQ  $64, DI
	DECQ  CX
	JNZ   block
	RET
