package messages

import "tiercel/cluster/model"

// StoredEncryption returns what a row keeps of e, which is nil without a mode.
func StoredEncryption(e model.Encryption) *Encryption {
	if e.Mode == model.NotEncrypted {
		return nil
	}
	return &Encryption{Mode: uint32(e.Mode), KeyName: e.KeyName, Verifier: e.Verifier}
}

// Request is the inverse of StoredEncryption. The result has no CustomerKey.
func (x *Encryption) Request() model.Encryption {
	return model.Encryption{Mode: model.EncryptionMode(x.GetMode()), KeyName: x.GetKeyName(), Verifier: x.GetVerifier()}
}

// NeedsCustomerKey reports whether a file, which may be nil, can only be read with a key that its client has (SSE-C).
func (x *FileRow) NeedsCustomerKey() bool {
	return model.EncryptionMode(x.GetEncryption().GetMode()) == model.WithCustomerKey
}

// VisibleCRC returns the CRC-32C that a client without a customer's key may see. It is 0 for a file that needs such a
// key, because a checksum confirms a guess of the content.
func (x *FileRow) VisibleCRC() uint32 {
	if x.NeedsCustomerKey() {
		return 0
	}
	return x.Crc32C
}
