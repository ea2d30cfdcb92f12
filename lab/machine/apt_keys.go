package machine

import (
	"context"
	"regexp"
	"slices"
)

// standInKey takes the place of a download. The lab's apt verifies no signature.
const standInKey = "-----BEGIN PGP PUBLIC KEY BLOCK-----\nComment: a stand-in of the lab\n\n-----END PGP PUBLIC KEY BLOCK-----\n"

var uriLogin = regexp.MustCompile(`://[^/]*@`)

// runAptHelper is download-file URL PATH, for a repository's key.
func runAptHelper(_ context.Context, p *Proc) int {
	_, args, ok := p.getopt("q")
	if !ok || len(args) != 3 || args[0] != "download-file" {
		return p.Fail(aptError, "only download-file is simulated")
	}
	if p.Machine.AptFaults().away(args[1]) {
		return p.Fail(aptError, "E: Failed to fetch %s  Temporary failure resolving '%s'", args[1], hostOf(args[1]))
	}
	p.Machine.NotTried("the download of " + uriLogin.ReplaceAllString(args[1], "://"))
	if err := p.view.WriteFile(args[2], []byte(standInKey), 0o644); err != nil {
		return p.Fail(aptError, "E: %s", Reason(err))
	}
	return 0
}

// runGPG knows the two calls that take a key out of a download by its fingerprint, and gives the stand-in.
func runGPG(_ context.Context, p *Proc) int {
	switch args := p.Args(); {
	case slices.Contains(args, "--homedir") && slices.Contains(args, "--dearmor"):
	case slices.Contains(args, "--homedir") && slices.Contains(args, "--export"):
		p.Machine.NotTried("the fingerprint " + args[len(args)-1])
	default:
		return p.Fail(2, "this call is not simulated")
	}
	p.Printf("%s", standInKey)
	return 0
}
