package fetch

import (
	"path/filepath"

	"fencepost/soak/rig/program"
)

const unpackNSSWrapper = `apt-get download libnss-wrapper
dpkg-deb --extract libnss-wrapper_*.deb package
cp package/usr/lib/*/libnss_wrapper.so .`

// NSSWrapper returns a library for LD_PRELOAD, which resolves host names by the file in NSS_WRAPPER_HOSTS. It needs apt-get, but
// installs nothing. The version is that of the machine's distribution, because it must fit the C library.
func NSSWrapper() (string, error) {
	dir, err := cached("nss-wrapper", func(dir string) error { return program.RunIn(dir, "sh", "-ec", unpackNSSWrapper) })
	return filepath.Join(dir, "libnss_wrapper.so"), err
}
