package upstream;

import static net.bytebuddy.jar.asm.Opcodes.*;

import java.util.List;
import net.bytebuddy.jar.asm.Label;
import net.bytebuddy.jar.asm.MethodVisitor;
import net.bytebuddy.jar.asm.Type;

/** Applies the tables of Agent to the bytecode of one method. */
final class MethodRewriter extends MethodVisitor {
    static final String OBJECT = "Ljava/lang/Object;";
    private static final String STRING = "Ljava/lang/String;";

    /** The classes that box the primitive types, in the order of Type.getSort. */
    private static final List<String> BOXES =
            List.of("Void", "Boolean", "Character", "Byte", "Short", "Integer", "Float", "Long", "Double");

    private final String className;
    private final String method;
    private final String descriptor;
    private final boolean replaceable;

    MethodRewriter(MethodVisitor next, String className, String method, String descriptor, boolean replaceable) {
        super(ASM9, next);
        this.className = className;
        this.method = method;
        this.descriptor = descriptor;
        this.replaceable = replaceable;
    }

    @Override
    public void visitCode() {
        mv.visitCode();
        String observer = Agent.OBSERVED.get(Agent.simpleName(className) + "." + method);
        if (observer != null) {
            callShim("Observations", observer, "()V");
        }
        if (replaceable && !method.equals("<init>")) {
            callStandIn();
            returnUnlessProceeding();
        }
    }

    @Override
    public void visitInsn(int op) {
        boolean endsConstructor = op == RETURN && method.equals("<init>");
        if (endsConstructor && replaceable && Agent.SERVERS.contains(Agent.simpleName(className))) {
            mv.visitVarInsn(ALOAD, 0);
            callShim("Observations", "serverConstructed", "(" + OBJECT + ")V");
        }
        mv.visitInsn(op);
    }

    @Override
    public void visitMethodInsn(int op, String owner, String called, String type, boolean isInterface) {
        String target = redirection(owner, called, type);
        if (target == null) {
            mv.visitMethodInsn(op, owner, called, type, isInterface);
        } else {
            // The receiver becomes the first argument.
            callShim(target, called, op == INVOKESTATIC ? type : "(L" + owner + ";" + type.substring(1));
        }
    }

    /** Returns the class of the shim that takes a call, or null. */
    private String redirection(String owner, String called, String type) {
        if (owner.startsWith("org/junit/") && called.equals("assertEquals")) {
            return type.startsWith("(" + OBJECT) && !type.contains("Supplier") ? "Wording" : null;
        }
        if (owner.equals("kafka/log/LogManager") && called.equals("getLog")) {
            return "Fixtures";
        }
        // The classes that define the versions must still see the unreleased ones.
        if (className.contains("/server/common/")) {
            return null;
        }
        return Agent.REDIRECTED.get(Agent.simpleName(owner) + "." + called);
    }

    @Override
    public void visitFieldInsn(int op, String owner, String field, String type) {
        if (method.equals("<clinit>") || !Agent.PER_LANE.contains(Agent.simpleName(owner) + "." + field)) {
            mv.visitFieldInsn(op, owner, field, type);
        } else if (op == PUTSTATIC) {
            mv.visitLdcInsn(field);
            callShim("Globals", "putStatic", "(" + OBJECT + STRING + ")V");
        } else {
            mv.visitFieldInsn(op, owner, field, type);
            mv.visitLdcInsn(field);
            callShim("Globals", "getStatic", "(" + OBJECT + STRING + ")" + OBJECT);
            mv.visitTypeInsn(CHECKCAST, Type.getType(type).getInternalName());
        }
    }

    private void callShim(String target, String name, String type) {
        mv.visitMethodInsn(INVOKESTATIC, "upstream/" + target, name, type, false);
    }

    /** Emits {@code result = StandIn.call(this.standIn, className, method, arguments)}. */
    private void callStandIn() {
        mv.visitVarInsn(ALOAD, 0);
        mv.visitFieldInsn(GETFIELD, className, "standIn", OBJECT);
        mv.visitLdcInsn(Agent.simpleName(className));
        mv.visitLdcInsn(method);
        Type[] args = Type.getArgumentTypes(descriptor);
        mv.visitLdcInsn(args.length);
        mv.visitTypeInsn(ANEWARRAY, "java/lang/Object");
        int slot = 1;
        for (int i = 0; i < args.length; i++) {
            mv.visitInsn(DUP);
            mv.visitLdcInsn(i);
            mv.visitVarInsn(args[i].getOpcode(ILOAD), slot);
            if (args[i].getSort() < Type.ARRAY) {
                mv.visitMethodInsn(
                        INVOKESTATIC, boxed(args[i]), "valueOf", "(" + args[i] + ")L" + boxed(args[i]) + ";", false);
            }
            mv.visitInsn(AASTORE);
            slot += args[i].getSize();
        }
        callShim("StandIn", "call", "(" + OBJECT + STRING + STRING + "[" + OBJECT + ")" + OBJECT);
    }

    /** Emits {@code if (result != StandIn.PROCEED) return result}. */
    private void returnUnlessProceeding() {
        Label proceed = new Label();
        mv.visitInsn(DUP);
        mv.visitFieldInsn(GETSTATIC, "upstream/StandIn", "PROCEED", OBJECT);
        mv.visitJumpInsn(IF_ACMPEQ, proceed);
        Type result = Type.getReturnType(descriptor);
        if (result.getSort() != Type.VOID) {
            mv.visitTypeInsn(CHECKCAST, boxed(result));
            if (result.getSort() < Type.ARRAY) {
                mv.visitMethodInsn(INVOKEVIRTUAL, boxed(result), result.getClassName() + "Value", "()" + result, false);
            }
        }
        mv.visitInsn(result.getOpcode(IRETURN));
        mv.visitLabel(proceed);
        mv.visitFrame(F_SAME1, 0, null, 1, new Object[] {"java/lang/Object"});
        mv.visitInsn(POP);
    }

    private static String boxed(Type type) {
        if (type.getSort() >= Type.ARRAY) {
            return type.getInternalName();
        }
        return "java/lang/" + BOXES.get(type.getSort());
    }
}
