package kinds_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
)

func init() {
	addEdits("motd", editTable{harmless: []string{`motd text = "Welcome"`}})
	withoutHarmfulEdit["motd"] = "it changes only a text"
	restartsNoGuest = append(restartsNoGuest, "motd")
}

func TestMotdIsWrittenOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		s.declare(`task "motd" "welcome" { text = "Welcome" }`)
		s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		assert.Equal(t, "Welcome\n", s.shell("cat /etc/motd"))
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
	})
}
