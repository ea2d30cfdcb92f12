package kinds_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestScenarioTheWholeSiteWithANodeThatIsOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, _ := newExample(t, "whole-site")
		defer s.close()
		pxrun := func(code int, line string) string {
			return s.expect(code, append(strings.Fields(line), "-i", s.dir)...)
		}
		pxrun(0, "apply site --auto-approve")
		imported := filepath.Join(s.home, "imported.hcl")
		s.expect(0, "import", "root@192.0.2.11", "--guests", "-o", imported)
		accept := []byte(`accept "offline:pve1" { reason = "saves power" }`)
		require.NoError(t, os.WriteFile(filepath.Join(s.dir, "accept.hcl"), accept, 0o600))
		s.lab.Machine("pve1").PowerOff()
		<-time.After(5 * time.Minute)

		s.expect(0, "plan", "site", "--detailed-exitcode", "--accept", "offline:pve1", "-i", imported)
		pxrun(0, "drift")
		s.shellOn("pve2", "pvesh set /cluster/backup/nightly --schedule 12:00")
		require.NotContains(t, pxrun(2, "drift --undeclared"), "no route")
		pxrun(0, "apply site --auto-approve")
		pxrun(0, "drift")
	})
}
