package release

// The names of images have no capitals, so one name can mean several directories. Those are its spellings: the texts
// that equal it except for the case of ASCII letters. Capitals sort first.

// NextSpelling returns the first spelling of name that does not sort before from, or "" if there is none. A search in a
// sorted table alternates between it and a seek, and so skips all rows between two spellings.
func NextSpelling(name, from string) string {
	same := 0
	for same < min(len(name), len(from)) && upper(name[same]) == upper(from[same]) {
		same++
	}
	if same == len(from) {
		return from + capitals(name[same:])
	}
	// Raise the last byte that can be raised. All bytes after it then take their first case.
	for i := min(same, len(name)-1); i >= 0; i-- {
		for _, b := range [...]byte{upper(name[i]), lower(name[i])} {
			if b > from[i] {
				return from[:i] + string([]byte{b}) + capitals(name[i+1:])
			}
		}
	}
	return ""
}

const caseBit = 'a' - 'A'

func upper(b byte) byte {
	if b >= 'a' && b <= 'z' {
		return b - caseBit
	}
	return b
}

func lower(b byte) byte {
	if b >= 'A' && b <= 'Z' {
		return b + caseBit
	}
	return b
}

func capitals(text string) string {
	out := []byte(text)
	for i, b := range out {
		out[i] = upper(b)
	}
	return string(out)
}
