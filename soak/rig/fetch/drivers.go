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
	return archive("org.postgresql", "postgresql", "42.7.15", "9776fca62dfc84f312d5c1aff9791f6f3cf56d518a8eca4a3a8dca7a95ef8881")
}

// HikariCP returns a class path with that pool and the driver. It needs Maven.
func HikariCP() (classPath string, err error) {
	defer try.Catch(&err)
	driver := try.Get(JDBC())
	pool := try.Get(archive("com.zaxxer", "HikariCP", "7.1.0", "2be45c641b841e81df87292e181f2c203500c5f0e9a1676f135927387f3cf40b"))
	logger := try.Get(archive("org.slf4j", "slf4j-api", "2.0.20", "7e1446499b359675d8aabe6af2de86b85e72ae8a2a932c0b40d0e5ba57097439"))
	return strings.Join([]string{driver, pool, logger}, ":"), nil
}

// mavenCopy is the plugin that fetches an artifact.
const mavenCopy = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy"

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
	dir, err := cached("node-postgres-8.23.1-knex-3.3.0", func(dir string) (err error) {
		defer try.Catch(&err)
		project := try.Get(fs.Sub(nodeProject, "node"))
		try.To(os.CopyFS(dir, project))
		return program.RunIn(dir, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund")
	})
	return filepath.Join(dir, "node_modules"), err
}

// These are requirements for Python.
const (
	Psycopg  = "psycopg[binary]==3.3.11"
	Psycopg2 = "psycopg2-binary==2.9.13"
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
