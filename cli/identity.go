package cli

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/app/service"
)

// loginEnviron is the process's environment, with HOME and USER from the user database where a timer has not set them.
func loginEnviron() []string {
	environ := os.Environ()
	home, name := os.Getenv("HOME"), cmp.Or(os.Getenv("USER"), os.Getenv("LOGNAME"))
	if home != "" && name != "" {
		return environ
	}
	me, err := service.Current(context.Background())
	if err != nil {
		return environ
	}
	environ = slices.DeleteFunc(environ, func(entry string) bool { return entry == "HOME=" || entry == "USER=" })
	if home == "" {
		environ = append(environ, "HOME="+me.Home)
	}
	if name == "" {
		environ = append(environ, "USER="+me.Name)
	}
	return environ
}

// person is who typed the command, also under sudo.
func (a *app) person() string {
	return cmp.Or(a.Env("SUDO_USER"), a.Env("DOAS_USER"), a.Env("USER"), a.Env("LOGNAME"))
}

// programPath is the path by which this program was started. A link is kept: an upgrade may point it to another version.
var programPath = sync.OnceValues(func() (string, error) {
	program, err := os.Executable()
	if err != nil {
		return "", err
	}
	if called, err := exec.LookPath(os.Args[0]); err == nil {
		link, _ := os.Stat(called) // SameFile is false for nil
		if target, _ := os.Stat(program); os.SameFile(link, target) {
			return filepath.Abs(called)
		}
	}
	return program, nil
})
