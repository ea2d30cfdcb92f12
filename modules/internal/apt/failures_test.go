package apt

import (
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestErrorQuotesTheScriptThatFailed(t *testing.T) {
	out := "Setting up a (1) ...\r\nall fine\r\nSetting up b (1.2) ...\r\nSetting up the database\r\nb: no licence\r\n" +
		"dpkg: error processing package b (--configure):\r\n installed b package post-installation script subprocess returned error exit status 1\r\n" +
		"Errors were encountered while processing:\r\n b\r\nE: Sub-process /usr/bin/dpkg returned an error code (1)\n"
	require.EqualError(t, Error(transport.Result{Exit: 100, Stdout: []byte(out)}, Get("install")), `apt-get install: exit 100: Sub-process /usr/bin/dpkg returned an error code (1)
  saw: Setting up the database
  saw: b: no licence
  saw: dpkg: error processing package b (--configure): installed b package post-installation script subprocess returned error exit status 1`)
}
