package service_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/app/service"
	"github.com/stretchr/testify/require"
)

func TestTheUnitOfARunRemovesItselfBeforeItResumes(t *testing.T) {
	r := service.Resume{
		Run: "01X", Argv: []string{"/usr/bin/pxrun", "resume", "01X", "--state-dir", "/srv/a b%"}, Environ: []string{"PATH=/a b"},
	}
	u := r.Unit()
	require.Equal(t, "pxrun-resume-01X.service", u.Name)
	require.Contains(t, u.Text, "ExecStartPre=-:/bin/rm -f /etc/systemd/system/multi-user.target.wants/"+u.Name+" /etc/systemd/system/"+u.Name+`
ExecStart=-:/usr/bin/pxrun resume 01X --state-dir "/srv/a b%%"
Environment="PATH=/a b"
`)
	require.NotContains(t, u.Text, "Restart=")
}

func TestFilesThatABootDeletesAreRefused(t *testing.T) {
	for path, survives := range map[string]bool{
		"/tmp": false, "/tmp/site.hcl": false, "/run/x": false, "/dev/shm/x": false,
		"/etc/pve/pxrun": true, "/tmpfiles/x": true, "/root/site": true,
	} {
		require.Equal(t, survives, service.Resume{Argv: []string{"/usr/bin/pxrun"}, Needs: []string{path}}.Validate() == nil, path)
		require.Equal(t, survives, service.Resume{Argv: []string{path}}.Validate() == nil, path)
	}
}
