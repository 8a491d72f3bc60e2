package kvstore

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

// secret is a token or a password, which follows the changes of its file.
type secret struct {
	sync.Mutex
	value, path string
	isToken     bool
	readAt      time.Time
}

// load takes the first line of a file that is not blank.
func (s *secret) load(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("kvstore: cannot read the credential: %w", err)
	}
	isLineEnd := func(r rune) bool { return r == '\r' || r == '\n' }
	for _, line := range strings.FieldsFunc(strings.TrimPrefix(string(data), "\ufeff"), isLineEnd) {
		if strings.TrimSpace(line) != "" && utf8.Valid(data) {
			if err := s.set(line); err != nil {
				return fmt.Errorf("%w (in %s)", err, path)
			}
			return nil
		}
	}
	return invalid("the credential in %s is empty or not UTF-8", path)
}

func (s *secret) set(value string) error {
	if s.isToken {
		if value = strings.TrimSpace(value); !isVisible(value) {
			return invalid("the token must consist of visible ASCII characters, without spaces")
		}
	}
	s.value = value
	return nil
}

// pathOf follows "Paths" in docs/reference/input-formats.md, for variables that no shell has expanded.
func pathOf(name string) string {
	if _, err := os.Stat(name); err == nil {
		return name
	}
	name = strings.TrimSuffix(name, "\r")
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(name, "~/") {
		return home + name[1:]
	}
	return name
}

func (s *secret) open(path string) error {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() { // a pipe can be read only once
		s.path, _ = filepath.Abs(path)
	}
	return s.load(path)
}

func (s *secret) followsFile() bool { return s.path != "" }

func (s *secret) text(maxAge time.Duration) string {
	s.Lock()
	defer s.Unlock()
	if s.followsFile() && time.Since(s.readAt) >= maxAge {
		s.readAt = time.Now()
		_ = s.load(s.path) // the file may be half replaced
	}
	return s.value
}
