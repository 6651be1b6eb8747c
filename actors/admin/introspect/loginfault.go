package introspect

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/monitor"
	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
)

// LoginFault says which part of a login has failed. It is derived from error types and codes where possible, because an error's text
// contains the names of users and hosts, and may be translated.
type LoginFault string

// The kinds of LoginFault. The empty string stands for any other fault.
const (
	LoginFaultOpenFiles        LoginFault = "files"
	LoginFaultLocalPorts       LoginFault = "ports"
	LoginFaultDNS              LoginFault = "DNS"
	LoginFaultNetwork          LoginFault = "network"
	LoginFaultTLS              LoginFault = "TLS"
	LoginFaultHBA              LoginFault = "pg_hba.conf"
	LoginFaultPassword         LoginFault = "password"
	LoginFaultPasswordCommand  LoginFault = "password_command"
	LoginFaultPasswordlessAuth LoginFault = "identity" // a method without a password, such as cert
	LoginFaultUserOrDatabase   LoginFault = "name"     // the server refuses the user or the database
)

func classifyLoginError(err error) LoginFault {
	answer, isAnswer := errors.AsType[*pgconn.PgError](err)
	lacksCredentials := errors.As(err, new(*pgerr.Error))
	wasCutOff := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, context.DeadlineExceeded)
	switch cause := monitor.ClassifyFailure(err, time.Now()); {
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return LoginFaultOpenFiles
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return LoginFaultLocalPorts
	case errors.As(err, new(*auth.UnavailableError)):
		return LoginFaultPasswordCommand
	case auth.IsPasswordRefused(err), lacksCredentials:
		return LoginFaultPassword
	case isAnswer:
		return classifyServerRefusal(answer)
	case cause == monitor.DNSLookupFailed:
		return LoginFaultDNS
	case cause.IsTLS():
		return LoginFaultTLS
	case wasCutOff, errors.As(err, new(net.Error)):
		return LoginFaultNetwork
	}
	return ""
}

func classifyServerRefusal(e *pgconn.PgError) LoginFault {
	// A role that is missing or may not log in has the same SQLSTATE as a refused certificate.
	isAboutRole := e.Routine == "InitializeSessionUserId"
	switch {
	case e.Code == pgerr.InvalidPassword:
		return LoginFaultPassword
	case isAboutRole, e.Code == pgerr.InvalidCatalogName, e.Code == pgerr.InsufficientPrivilege:
		return LoginFaultUserOrDatabase
	case pgerr.IsHBARejection(e.Code, e.Message):
		return LoginFaultHBA
	case e.Code == pgerr.InvalidAuthorization:
		return LoginFaultPasswordlessAuth
	}
	return ""
}
