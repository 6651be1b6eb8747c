package connurl

import (
	"errors"
	"os"

	"fencepost/internal/config"
	"fencepost/internal/tlsconf"
)

// systemCADir is OpenSSL's default directory of CAs on common systems, or a link to it.
const systemCADir = "/etc/ssl/certs"

// systemCAs returns the value of server_tls_ca_file for sslrootcert=system. OpenSSL trusts a file and a list of directories together.
// SSL_CERT_FILE replaces only the file, and SSL_CERT_DIR only the directories. An empty variable or a missing path adds no CA.
func systemCAs() (string, error) {
	file, hasOwnFile := os.LookupEnv("SSL_CERT_FILE")
	if !hasOwnFile {
		file = config.SystemCAFile()
	}
	dirs, hasOwnDirs := os.LookupEnv("SSL_CERT_DIR")
	hasSystemFile := !hasOwnFile && file != ""
	if !hasOwnDirs && !hasSystemFile { // The system's file has the same CAs as its directory.
		dirs = systemCADir
	}
	var paths []string
	if isRegularFile(file) {
		paths = append(paths, absolutePath(file))
	}
	for _, dir := range absolutePaths(dirs) {
		if tlsconf.HasHashedCAs(dir) {
			paths = append(paths, dir)
		}
	}
	if paths == nil {
		return "", errors.New("sslrootcert is system, but no CA certificates were found: " +
			"check SSL_CERT_FILE and SSL_CERT_DIR, or give sslrootcert the path of a file")
	}
	return tlsconf.JoinPathList(paths), nil
}
