package survey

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

// LoginFault is the part of a login that has failed. It comes from types and codes, because the text of an error has the names of
// users and hosts, and may be translated.
type LoginFault string

// The faults. The empty one stands for all others.
const (
	FaultOfFiles    LoginFault = "files"
	FaultOfPorts    LoginFault = "ports"
	FaultOfDNS      LoginFault = "DNS"
	FaultOfNetwork  LoginFault = "network"
	FaultOfTLS      LoginFault = "TLS"
	FaultOfHBA      LoginFault = "pg_hba.conf"
	FaultOfPassword LoginFault = "password"
	FaultOfCommand  LoginFault = "password_command"
	FaultOfIdentity LoginFault = "identity" // a method without a password, such as cert
	FaultOfName     LoginFault = "name"     // of the user or the database
)

func faultOf(err error) LoginFault {
	answer, isAnswer := errors.AsType[*pgconn.PgError](err)
	lacksCredentials := errors.As(err, new(*pgerr.Error))
	wasCutOff := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, context.DeadlineExceeded)
	switch cause := monitor.CauseOf(err, time.Now()); {
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return FaultOfFiles
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return FaultOfPorts
	case errors.As(err, new(*auth.UnavailableError)):
		return FaultOfCommand
	case auth.IsPasswordRefused(err), lacksCredentials:
		return FaultOfPassword
	case isAnswer:
		return faultOfAnswer(answer)
	case cause == monitor.NoAddress:
		return FaultOfDNS
	case cause.IsTLS():
		return FaultOfTLS
	case wasCutOff, errors.As(err, new(net.Error)):
		return FaultOfNetwork
	}
	return ""
}

func faultOfAnswer(e *pgconn.PgError) LoginFault {
	// A role that is missing or may not log in has the same SQLSTATE as a refused certificate.
	isAboutRole := e.Routine == "InitializeSessionUserId"
	switch {
	case e.Code == pgerr.InvalidPassword:
		return FaultOfPassword
	case isAboutRole, e.Code == pgerr.InvalidCatalogName, e.Code == pgerr.InsufficientPrivilege:
		return FaultOfName
	case pgerr.IsAboutHBA(e.Code, e.Message):
		return FaultOfHBA
	case e.Code == pgerr.InvalidAuthorization:
		return FaultOfIdentity
	}
	return ""
}
