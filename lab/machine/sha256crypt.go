package machine

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"
)

// opensslPasswd is `openssl passwd -5 -salt SALT -stdin`.
func (p *Proc) opensslPasswd(args []string) int {
	if len(args) != 4 || args[0] != "-5" || args[1] != "-salt" || args[3] != "-stdin" {
		return p.Fail(1, "passwd: only -5 -salt SALT -stdin is simulated")
	}
	input, err := io.ReadAll(p.Stdin)
	if err != nil {
		return p.Fail(1, "passwd: %v", err)
	}
	for line := range strings.Lines(string(input)) {
		p.Println(SHA256Crypt(strings.TrimSuffix(line, "\n"), args[2]))
	}
	return 0
}

// SHA256Crypt is the scheme $5$ of crypt(3), with its default of 5000 rounds.
func SHA256Crypt(password, salt string) string {
	sum := func(parts ...[]byte) []byte { s := sha256.Sum256(slices.Concat(parts...)); return s[:] }
	fill := func(digest []byte, n int) []byte { return bytes.Repeat(digest, n/len(digest)+1)[:n] }
	pick := func(first bool, a, b []byte) []byte {
		if first {
			return a
		}
		return b
	}
	key, seed := []byte(password), []byte(salt[:min(len(salt), 16)])
	alternate := sum(key, seed, key)
	start := slices.Concat(key, seed, fill(alternate, len(key)))
	for n := len(key); n > 0; n >>= 1 {
		start = append(start, pick(n&1 == 1, alternate, key)...)
	}
	digest := sum(start)
	p, s := fill(sum(bytes.Repeat(key, len(key))), len(key)), fill(sum(bytes.Repeat(seed, 16+int(digest[0]))), len(seed))
	for i := range 5000 {
		digest = sum(pick(i%2 == 1, p, digest), pick(i%3 > 0, s, nil), pick(i%7 > 0, p, nil), pick(i%2 == 1, digest, p))
	}
	var text []byte
	put := func(high, middle, low byte) {
		for bits, i := int(high)<<16|int(middle)<<8|int(low), 0; i < 4; bits, i = bits>>6, i+1 {
			text = append(text, "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"[bits&63])
		}
	}
	for i := range 10 {
		put(digest[i*21%30], digest[(i*21+10)%30], digest[(i*21+20)%30])
	}
	put(0, digest[31], digest[30])
	return fmt.Sprintf("$5$%s$%s", seed, text[:43])
}
