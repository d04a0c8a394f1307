package repository

import (
	"bytes"
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/target"
	"tiercel/messages"
)

// Every object but a pack is the magic, the version, a protobuf message, and the SHA-256 of all that.
const (
	magic       = "TIERCELB"
	headerBytes = len(magic) + 4
	// maxObjectBytes limits such an object, a blob, and a leaf after decompression. The largest file fits.
	maxObjectBytes = 512 << 20
)

func isDamage(err error) bool { return errors.Is(err, target.ErrUnreadable) }

var errUnsigned = fmt.Errorf("%w: it is not signed with this key", target.ErrUnreadable)

func damage(name string) error { return fmt.Errorf("%s is %w", name, target.ErrUnreadable) }

// encodeObject signs the object, unless key is nil.
func encodeObject(m proto.Message, key []byte) ([]byte, error) {
	// Objects get the oldest version that this program reads, so that the previous program can read them, too.
	header := binary.BigEndian.AppendUint32([]byte(magic), model.BackupFormat.Oldest)
	data, err := proto.MarshalOptions{}.MarshalAppend(header, m)
	if key != nil {
		data = append(data, signature(key, data)...)
	}
	sum := sha256.Sum256(data)
	return append(data, sum[:]...), err
}

// decodeObject treats an object without the signature of key as damaged, unless key is nil.
func decodeObject(name string, data []byte, m proto.Message, key []byte) error {
	end := len(data) - sha256.Size
	if end < headerBytes || string(data[:len(magic)]) != magic ||
		sha256.Sum256(data[:end]) != [sha256.Size]byte(data[end:]) {
		return damage(name)
	}
	if key != nil && !isSignedBy(key, data[:end]) {
		return fmt.Errorf("%s is %w", name, errUnsigned)
	}
	if err := model.BackupFormat.Check("backup", name, binary.BigEndian.Uint32(data[len(magic):])); err != nil {
		return err
	}
	if messages.FromBackup.Decode(data[headerBytes:end], m) != nil {
		return damage(name)
	}
	return nil
}

func (r *Repository) get(ctx context.Context, o target.Object, m proto.Message) error {
	// o is the zero value if the caller has not found the object in its listing. A missing object counts as damage.
	if o.Bytes <= 0 || o.Bytes > maxObjectBytes {
		return damage(o.Name)
	}
	data := make([]byte, o.Bytes)
	if err := r.read(ctx, o.Name, data, 0); err != nil {
		return err
	}
	return decodeObject(o.Name, data, m, r.keyFor(o.Name))
}

func (r *Repository) read(ctx context.Context, name string, buf []byte, offset uint64) error {
	err := r.Target.ReadAt(ctx, name, buf, int64(offset))
	if err != nil && !isDamage(err) {
		return fmt.Errorf("cannot read %s from %s: %w", name, r.Name, err)
	}
	return err
}

func (r *Repository) put(ctx context.Context, dir, name string, m proto.Message) error {
	data, err := encodeObject(m, r.keyFor(dir+"/"+name))
	if err == nil && len(data) > maxObjectBytes {
		err = invalid("%s/%s would be too large; make several backups with --prefix or --tenant", dir, name)
	}
	if err != nil {
		return err
	}
	return r.write(ctx, dir, name, data)
}

func (r *Repository) write(ctx context.Context, dir, name string, data []byte) error {
	if err := r.Target.Put(ctx, dir+"/"+name, data); err != nil {
		return fmt.Errorf("cannot write to %s: %w; no backup was harmed, so correct that and repeat the command",
			r.Name, err)
	}
	return nil
}

// salted returns the SHA-256 of a salt and some bytes.
func salted(salt, data []byte) []byte {
	h := sha256.New()
	h.Write(salt)
	h.Write(data)
	return h.Sum(nil)
}

func encrypt(plain []byte, recipients []age.Recipient) ([]byte, error) {
	var sealed bytes.Buffer
	w, err := age.Encrypt(&sealed, recipients...)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(plain)
	closeErr := w.Close()
	err = cmp.Or(err, closeErr)
	return sealed.Bytes(), err
}

func decrypt(sealed []byte, identities []age.Identity) ([]byte, error) {
	plain, err := age.Decrypt(bytes.NewReader(sealed), identities...)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(plain)
}

// packCipher returns the cipher of a pack's random key. An age file cannot be read in small ranges, so age only
// encrypts that key.
func packCipher(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// nonceAt returns the nonce of the blob at an offset of its pack. No nonce is used twice, because each pack has its own
// key and is never rewritten.
func nonceAt(offset uint64) []byte { return binary.BigEndian.AppendUint64(make([]byte, 4, 12), offset) }
