import { useQuery } from "@tanstack/react-query";
import { once } from "../api";
import { Dialogs } from "../changes/change";
import { MessageDrawer } from "../messages/drawer";
import { Loaded } from "../parts/states";
import { useRoute } from "../route";
import { loadSession, SessionContext } from "../session";
import { Login } from "./login";
import { Shell } from "./shell";

export function App() {
  const query = useQuery({ queryKey: ["session"], queryFn: loadSession, ...once });
  const { login } = useRoute().params;
  const session = query.data;
  if (!session) return <Loaded query={query}>{() => null}</Loaded>;
  return (
    <SessionContext value={session}>
      {!(session.mayView || session.team) || session.failure || (login && session.hasUsers && !session.user) ? (
        <Login />
      ) : (
        <Dialogs>
          <Shell />
          <MessageDrawer />
        </Dialogs>
      )}
    </SessionContext>
  );
}
