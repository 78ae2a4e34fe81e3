import type {
  GetAccessResponse_Event as AuditEvent,
  GetAccessResponse_Issuer as Issuer,
  GetAccessResponse_User as User,
} from "@insight";
import { useInsight } from "../api";
import { Card, Page, Phrase, Time } from "../parts/layout";
import { callOf, Request } from "../parts/requests";
import { Empty, Loaded, Notice, State } from "../parts/states";
import { type Column, PagedTable } from "../parts/table";
import { useSession } from "../session";
import { t } from "../text";

const list = (field: "roles" | "rights" | "pub" | "sub" | "groups") => (user: User) => (
  <span className="mono">
    <Phrase text={user[field].join(", ") || "–"} />
  </span>
);

const userColumns: Column<User>[] = [
  { title: t.user, cell: ({ name }) => name || t.anonymous },
  {
    title: t.state,
    cell: ({ enabled }) => <State tone={enabled ? "good" : "unknown"}>{enabled ? t.enabled : t.disabled}</State>,
  },
  { title: t.role, cell: list("roles") },
  { title: t.rights, cell: list("rights") },
  { title: t.sendsTo, cell: list("pub") },
  { title: t.receivesFrom, cell: list("sub") },
  { title: t.pages.groups, cell: list("groups") },
];

function IssuerState({ hasKeys, problem }: Issuer) {
  if (!hasKeys) return <State tone="bad">{t.issuerWithoutKeys}</State>;
  return <State tone={problem ? "warning" : "good"}>{problem ? t.issuerAwayWithKeys : t.issuerAnswers}</State>;
}

const issuerColumns: Column<Issuer>[] = [
  { title: t.issuer, cell: ({ name }) => name },
  { title: t.state, cell: IssuerState },
  { title: t.address, cell: ({ url }) => <span className="mono">{url}</span> },
];

const eventColumns: Column<AuditEvent>[] = [
  { title: t.time, cell: ({ time }) => <Time of={time} /> },
  { title: t.user, cell: ({ user }) => user },
  { title: t.address, cell: ({ address }) => address },
  { title: t.call, cell: ({ method }) => callOf(method) },
  { title: t.request, cell: ({ method, request }) => <Request method={method} request={request} /> },
];

function UsersAndEvents() {
  const query = useInsight("getAccess", {});
  return (
    <Loaded query={query}>
      {({ users, issuers, events }) => (
        <>
          {users.length > 0 && (
            <Card title={t.users}>
              <PagedTable rows={users} columns={userColumns} keyOf={({ name }) => name} />
              <span className="muted">{t.usersHint}</span>
            </Card>
          )}
          {issuers.length > 0 && (
            <Card title={t.issuers}>
              <PagedTable rows={issuers} columns={issuerColumns} keyOf={({ name }) => name} />
            </Card>
          )}
          <Card title={t.audit}>
            <span className="muted">{t.auditHint}</span>
            <PagedTable
              rows={events}
              columns={eventColumns}
              keyOf={({ time }) => `${time?.seconds}.${time?.nanos}`}
              empty={<Empty title={t.nothingSoFar} />}
            />
          </Card>
        </>
      )}
    </Loaded>
  );
}

export function Access() {
  const { hasUsers, readOnly, mayAdminister } = useSession();
  return (
    <Page title={t.pages.access}>
      {!hasUsers && (
        <Notice tone="warning" title={t.noUsers}>
          {t.noUsersHint}
        </Notice>
      )}
      {readOnly && (
        <Notice tone="note" title={t.readOnly}>
          {t.readOnlyHint}
        </Notice>
      )}
      {mayAdminister ? <UsersAndEvents /> : <Notice tone="note" title={t.lacksRight.mayAdminister} />}
    </Page>
  );
}
