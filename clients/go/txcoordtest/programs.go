// SPDX-License-Identifier: Apache-2.0

package txcoordtest

import (
	"embed"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

const platform = runtime.GOOS + "-" + runtime.GOARCH

// A release adds a directory for each platform. A pattern must match a file, and so cannot name only these.
//
//go:embed *
var files embed.FS

// findProgram returns the command for txcoord-dev, and a function that removes the copies which it may have made.
func findProgram() (program string, remove func(), err error) {
	programs, _ := fs.Glob(files, platform+"/bin/*")
	if len(programs) == 0 {
		return "txcoord-dev", func() {}, nil
	}
	directory, err := os.MkdirTemp("", "txcoord-programs")
	if err != nil {
		return "", nil, err
	}
	remove = func() { os.RemoveAll(directory) }
	if err := unpack(directory, programs); err != nil {
		remove()
		return "", nil, err
	}
	return filepath.Join(directory, platform, "bin", "txcoord-dev"), remove, nil
}

func unpack(directory string, programs []string) error {
	// A child of a parallel test could inherit a file that is open for writing, and Linux refuses to run such a file.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.CopyFS(directory, files); err != nil {
		return err
	}
	for _, name := range programs {
		if err := os.Chmod(filepath.Join(directory, name), 0o700); err != nil {
			return err
		}
	}
	return nil
}
