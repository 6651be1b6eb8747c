package main

import (
	"fmt"
	"os"
	"path/filepath"

	"fencepost/soak/rig/program"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
)

// oneCipher makes OpenSSL, in pgbench and in PgBouncer, offer and take one cipher alone: of several the poolers would choose different ones.
const oneCipher = `openssl_conf = all
[all]
ssl_conf = ssl
[ssl]
system_default = every
[every]
MinProtocol = TLSv1.3
Ciphersuites = TLS_AES_128_GCM_SHA256
`

// prepareTLS sets the sslmode of everything that connects to a pooler, and with -tls makes the poolers' certificate.
func (l *lab) prepareTLS() (err error) {
	defer try.Catch(&err)
	if !l.opts.tls {
		return os.Setenv("PGSSLMODE", "disable")
	}
	dir := try.Get(program.Folder(l.dir, "tls", l.account))
	l.pair = testcert.New(testcert.Folder(dir)).Issue("localhost", nil)
	try.To(program.Give(l.pair.Key, l.account))
	conf := filepath.Join(dir, "openssl.cnf")
	try.To(os.WriteFile(conf, []byte(oneCipher), 0o644))
	l.env = append(l.env, "PGSSLMODE=require", "OPENSSL_CONF="+conf)
	return os.Setenv("PGSSLMODE", "require")
}

// pgbouncerTLS is lines of [pgbouncer].
func (l *lab) pgbouncerTLS() string {
	if !l.opts.tls {
		return ""
	}
	return fmt.Sprintf("client_tls_sslmode = require\nclient_tls_cert_file = %s\nclient_tls_key_file = %s\n", l.pair.Cert, l.pair.Key)
}
