package fetch

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// JDBC returns the archive of PostgreSQL's driver for Java. It needs Maven.
func JDBC() (string, error) {
	return archive("org.postgresql", "postgresql", "42.7.13", "6e0e4cc2d8cae902084f8a2b18728b073a6fd9d1f87c9d8bff8f298c18185b93")
}

// HikariCP returns a class path with that pool and the driver. It needs Maven.
func HikariCP() (classPath string, err error) {
	defer try.Catch(&err)
	driver := try.Get(JDBC())
	pool := try.Get(archive("com.zaxxer", "HikariCP", "6.3.0", "07c6344059af30a135144209c7c8bd666b8823124422ec859864d209d4ab7ca1"))
	logger := try.Get(archive("org.slf4j", "slf4j-api", "2.0.17", "7b751d952061954d5abfed7181c1f645d336091b679891591d63329c622eb832"))
	return strings.Join([]string{driver, pool, logger}, ":"), nil
}

// mavenCopy is the plugin that fetches an artifact.
const mavenCopy = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy"

// archive returns a Java archive that is pinned by its SHA-256.
func archive(group, name, version, digest string) (_ string, err error) {
	defer try.Catch(&err)
	dir := try.Get(cached(name+"-"+version, func(dir string) error {
		return program.RunIn(dir, "mvn", "-q", "-B", mavenCopy, "-Dartifact="+group+":"+name+":"+version, "-DoutputDirectory="+dir)
	}))
	jar := filepath.Join(dir, name+"-"+version+".jar")
	sum := sha256.Sum256(try.Get(os.ReadFile(jar)))
	if hex.EncodeToString(sum[:]) != digest {
		return "", fmt.Errorf("%s is not the archive that was pinned", jar)
	}
	return jar, nil
}

//go:embed node
var nodeProject embed.FS

// NodePostgres returns a folder for NODE_PATH, which also has Knex. It needs npm. The lock file pins every package by its digest.
func NodePostgres() (string, error) {
	dir, err := cached("node-postgres-8.16.3-knex-3.3.0", func(dir string) (err error) {
		defer try.Catch(&err)
		project := try.Get(fs.Sub(nodeProject, "node"))
		try.To(os.CopyFS(dir, project))
		return program.RunIn(dir, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund")
	})
	return filepath.Join(dir, "node_modules"), err
}

// These are requirements for Python.
const (
	Psycopg  = "psycopg[binary]==3.3.9"
	Psycopg2 = "psycopg2-binary==2.9.10"
)

var punctuation = regexp.MustCompile(`[^\w.]+`)

// Python returns the interpreter of a virtual environment with these requirements, which are in pip's syntax.
func Python(requirements ...string) (string, error) {
	name := punctuation.ReplaceAllString(strings.Join(requirements, " "), "-")
	dir, err := cached(name, func(dir string) error {
		if err := program.RunIn(dir, "python3", "-m", "venv", "env"); err != nil {
			return err
		}
		install := []string{"-m", "pip", "install", "--quiet", "--disable-pip-version-check"}
		return program.RunIn(dir, "env/bin/python", append(install, requirements...)...)
	})
	return filepath.Join(dir, "env/bin/python"), err
}
